package pacemaker

import "github.com/holdfast-ha/holdfast/internal/cli/compat/tool"

// Tools are the commands of Pacemaker.
func Tools() []tool.Command {
	return []tool.Command{
		crmMon(), pcs(), crm(), crmAttribute(), crmMaster(), attrdUpdater(), crmNodeTool(), crmResourceTool(),
		cibadmin(),
	}
}
