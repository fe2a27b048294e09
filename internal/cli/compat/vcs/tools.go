package vcs

import "github.com/holdfast-ha/holdfast/internal/cli/compat/tool"

// Tools are the commands of Veritas Cluster Server.
func Tools() []tool.Command {
	return []tool.Command{
		hastatus(), hagrp(), hares(), hasys(), hatype(), haclus(), hauser(), haconf(), hacf(), halog(), hastart(),
		hastop(), lltstat(), lltconfig(), gabconfig(), vxfenadm(), cpsadm(), hahb(),
	}
}
