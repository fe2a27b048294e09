package kit

import (
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// spellWaitBothWays gives each command that has one of --wait and --no-wait the other one, too. So a script need not
// know which is a command's default.
func spellWaitBothWays(c *cobra.Command) {
	for _, sub := range c.Commands() {
		spellWaitBothWays(sub)
	}
	flags := c.Flags()
	for has, lacks := range map[string]string{"wait": "no-wait", "no-wait": "wait"} {
		f := flags.Lookup(has)
		if f == nil || f.Value.Type() != "bool" || flags.Lookup(lacks) != nil {
			continue
		}
		added := flags.VarPF(opposite{f.Value}, lacks, "", "the opposite of --"+has+", and the default")
		added.NoOptDefVal = "true"
		c.MarkFlagsMutuallyExclusive(has, lacks)
	}
}

// opposite is a flag that sets another one to the other value.
type opposite struct{ of pflag.Value }

func (o opposite) Type() string     { return "bool" }
func (o opposite) IsBoolFlag() bool { return true }
func (o opposite) String() string   { return "false" }

func (o opposite) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return err
	}
	return o.of.Set(strconv.FormatBool(!on))
}
