package cfs

import "github.com/holdfast-ha/holdfast/internal/cli/compat/tool"

// Tools are the commands of Veritas Cluster File System.
func Tools() []tool.Command {
	return []tool.Command{cfscluster(), cfsdgadm(), cfsmntadm(), cfsmount(), cfsumount(), fsckptadm()}
}
