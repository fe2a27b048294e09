package config

import (
	"fmt"
	"net/url"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

func (c *checker) console(p protoyaml.Path, settings *v1.Console) {
	o := settings.GetOpenid()
	if o == nil {
		return
	}
	p = p.Field("openid")
	u, err := url.Parse(o.GetIssuer())
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		c.fault(p.Field("issuer"), fmt.Sprintf("%q is not the address of a provider", o.GetIssuer()),
			"write https://host/path, as the provider's tokens have it")
	}
	if o.GetClientId() == "" {
		c.fault(p.Field("clientId"), "is missing", "register the console at the provider, and write the id from there")
	}
	c.path(p.Field("clientSecretFile"), o.GetClientSecretFile())
	c.path(p.Field("caFile"), o.GetCaFile())
}
