package pacemaker

import (
	"os"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// crmMetaForm tells an agent a meta attribute of its own resource. PAF asks for one before each action, even a stop. So
// the answer comes from what the agent was given, and needs no cluster.
func crmMetaForm() tool.Form {
	return tool.NewForm("-m -g NAME -r ID [-Q]", "resource show", func(x *tool.Call) error {
		if x.Value("-r") != os.Getenv("OCF_RESOURCE_INSTANCE") {
			return kit.Usage("only the agent of %s may ask for its meta attributes", x.Value("-r")).
				Then("see holdfast resource show " + x.Value("-r"))
		}
		value := os.Getenv("OCF_RESKEY_CRM_meta_" + strings.ReplaceAll(x.Value("-g"), "-", "_"))
		if value == "" {
			return &kit.Exit{Status: crmNoSuch}
		}
		x.Printf("%s", value)
		return nil
	})
}
