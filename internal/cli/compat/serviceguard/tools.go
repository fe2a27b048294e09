package serviceguard

import "github.com/holdfast-ha/holdfast/internal/cli/compat/tool"

// Tools are the commands of Serviceguard.
func Tools() []tool.Command {
	return []tool.Command{
		cmviewcl(), cmquerycl(), cmgetconf(), cmcheckconf(), cmapplyconf(), cmruncl(), cmhaltcl(), cmrunnode(),
		cmhaltnode(), cmrunpkg(), cmhaltpkg(), cmmodpkg(),
	}
}
