package pacemaker

import (
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func cibadmin() tool.Command {
	const readOnly = "this CIB is read-only: " + crmConfigure
	const noXPath = "pass the output of cibadmin --query to xmllint --xpath"
	instead := map[string]string{"-A": noXPath, "--xpath": noXPath}
	for _, option := range strings.Fields("-C --create -M --modify -R --replace -D --delete -d --delete-all " +
		"-E --erase -P --patch -B --bump -u --upgrade") {
		instead[option] = readOnly
	}
	query := withCrmStatuses(func(x *tool.Call, v *tool.View) error { return printCIB(x, v, x.Value("-o")) })
	return tool.Command{Name: "cibadmin", Short: "Show the cluster as a CIB", Native: "export", Getopt: true,
		Aliases: map[string]string{"--query": "-Q", "--local": "-l", "--scope": "-o", "--obj_type": "-o"},
		Forms:   []tool.Form{tool.NewForm("-Q [-l] [-o SECTION]", "export", query)},
		Instead: instead}
}

var cibSections = []string{"configuration", "crm_config", "nodes", "resources", "constraints", "status"}

// printCIB prints one section, or all if none is named.
func printCIB(x *tool.Call, v *tool.View, section string) error {
	if section != "" && !slices.Contains(cibSections, section) {
		return kit.NotThere("section", section, cibSections)
	}
	attributes, err := allAttributes(x, v)
	if err != nil {
		return err
	}
	return printXML(x, newCIB(v, attributes).named(kit.Either(section == "", "cib", section)))
}
