package groupcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

func typeImportOCFCommand(a *kit.App) *cobra.Command {
	plain := false
	c := &cobra.Command{
		Use:   "import-ocf PROVIDER:AGENT",
		Short: "Print a type for an OCF resource agent of this machine, to be applied", Args: kit.Args(1, 1),
		Long: "Asks a resource agent of the Open Cluster Framework for its description and prints a\n" +
			"document for apply -f. It changes nothing. docs/reference/agents.md says how agents are called.",
		Example: "  holdfast type import-ocf heartbeat:IPaddr2 >ipaddr2.yaml\n  holdfast apply -f ipaddr2.yaml",
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return external.OCFAgents(), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			t, notes, err := external.ImportOCF(cmd.Context(), args[0], plain)
			if err == nil && !t.GetSharedData() && !attr.OCFIsHarmless(t.GetOcf().GetAgent()) {
				notes = append(notes, "if it writes data that other nodes can reach, add sharedData: true; "+
					"its groups then wait for fencing")
			}
			return printType(a, t, notes, err)
		},
	}
	c.Flags().BoolVar(&plain, "plain", false, "use a promotable agent without ever promoting it")
	return c
}

func typeImportScriptCommand(a *kit.App) *cobra.Command {
	var in external.ScriptImport
	c := &cobra.Command{
		Use:   "import-script DIR [--types FILE | --attributes NAME,NAME]",
		Short: "Print a type for a directory of script entry points, to be applied", Args: kit.Args(1, 1),
		Long: "Makes a type of a directory with the programs online, offline, monitor and so on, as the\n" +
			"agents of VCS have it, and of its type definition (.cf), and prints a document for\n" +
			"apply -f. It changes nothing. docs/reference/agents.md says how entry points are called.",
		Example: "  holdfast type import-script /opt/VRTSvcs/bin/Foo --types /etc/VRTSvcs/conf/config/FooTypes.cf\n" +
			"  holdfast type import-script /opt/agents/foo --attributes Path,Port",
		RunE: func(_ *cobra.Command, args []string) error {
			if in.TypesFile != "" && len(in.Attributes) > 0 {
				return kit.Usage("--types and --attributes both say what attributes there are: give one")
			}
			in.Dir = args[0]
			t, notes, err := external.ImportScripts(in)
			return printType(a, t, notes, err)
		},
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
	}
	c.Flags().StringVar(&in.TypesFile, "types", "", "file that defines the type; without it the .cf file in DIR")
	c.Flags().StringSliceVar(&in.Attributes, "attributes", nil,
		"attributes in the order in which they are passed, where no file defines the type")
	c.Flags().BoolVar(&in.BareValues, "bare-values", false,
		"the scripts expect values only, as those written before version 50 do")
	kit.Must(c.MarkFlagFilename("types", "cf"))
	return c
}

// printType prints a type as a document, with what there is to know about it as comments.
func printType(a *kit.App, t *v1.ResourceType, notes []string, err error) error {
	if err != nil {
		return &kit.Failure{Code: errcode.Usage, Message: err.Error()}
	}
	for _, n := range notes {
		fmt.Fprintf(a.Out, "# Note: %s.\n", n)
	}
	_, err = a.Out.Write(protoyaml.Options{First: []protoyaml.Pair{{Key: "kind", Value: config.KindType}}}.YAML(t))
	return err
}
