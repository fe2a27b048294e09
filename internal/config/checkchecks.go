package config

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// checks of a resource. No fault repeats a value, which may have a password in it.
func (c *checker) checks(p protoyaml.Path, r *v1.Resource) {
	for i, k := range r.GetChecks() {
		at := p.Field("checks").Index(i)
		given := slices.DeleteFunc([]string{k.GetHttp(), k.GetTcp(), k.GetSql()},
			func(s string) bool { return s == "" })
		switch {
		case len(given) != 1:
			c.fault(at, "needs exactly one of http, tcp and sql", "write one entry for each check")
		case k.GetSql() == "" && k.GetQuery()+k.GetUser() != "":
			c.fault(at, "has query or user, which only sql uses", "remove them")
		case k.GetHttp() != "":
			c.checkURL(at.Field("http"), k.GetHttp(), "http://127.0.0.1:8080/health", "http", "https")
		case k.GetSql() != "":
			c.checkURL(at.Field("sql"), k.GetSql(), "postgresql://monitor@127.0.0.1/shop", "postgresql", "postgres",
				"mysql")
		default:
			host, port, err := net.SplitHostPort(k.GetTcp())
			if n, _ := strconv.ParseUint(port, 10, 32); err != nil || host == "" || n == 0 || n > 65535 {
				c.fault(at.Field("tcp"), "is not a host and a port", "write it as 127.0.0.1:25")
			}
		}
	}
}

func (c *checker) checkURL(at protoyaml.Path, address, example string, schemes ...string) {
	u, err := url.Parse(address)
	if err != nil || !slices.Contains(schemes, u.Scheme) || !strings.HasPrefix(address, u.Scheme+"://") ||
		u.Host == "" && strings.HasPrefix(u.Scheme, "http") {
		c.fault(at, "is not a URL that begins with "+strings.Join(schemes, ":// or ")+"://", "write it as "+example)
		return
	}
	if _, has := u.User.Password(); has || u.Query().Has("password") {
		c.fault(at, "has a password, which everybody who reads the configuration would see",
			"remove it; a database's client reads it from .pgpass or .my.cnf of user")
	}
}
