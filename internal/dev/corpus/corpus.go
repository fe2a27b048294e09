// Package corpus lists the sample clusters in its testdata: three for each product that Holdfast imports. They were
// written for this project, after the products' public formats.
//
// Its tests import them all. internal/lab runs them; the caller then owes each node the programs in testdata/root, at
// their paths.
package corpus

// A Sample is the configuration of one cluster. Its nodes are 10.77.1.N and 10.77.2.N, as in a lab.
type Sample struct {
	// Name of its directory.
	Name string
	// Product and Files are the arguments of holdfast import. Files are relative to the directory.
	Product string
	Files   []string
	Nodes   []string
	// Disks are the labels of the shared disks that it mounts.
	Disks []string
	// Volumes are those of its disk group, as GROUP/VOLUME.
	Volumes []string
}

// Samples are all nine.
var Samples = []Sample{
	{Name: "vcs-shop", Product: "vcs", Files: []string{"main.cf"}, Nodes: []string{"shop1", "shop2", "shop3"},
		Disks: []string{"shopdb"}},
	{Name: "vcs-bank", Product: "vcs", Files: []string{"main.cf"}, Nodes: []string{"core1", "core2", "core3"},
		Volumes: []string{"ledgerdg/data", "ledgerdg/log"}},
	{Name: "vcs-hosting", Product: "vcs", Files: []string{"main.cf"},
		Nodes: []string{"host1", "host2", "host3", "host4"}},
	{Name: "sg-modular", Product: "serviceguard", Nodes: []string{"erp1", "erp2", "erp3"},
		Files: []string{"cluster.ascii", "orders/orders.conf", "billing/billing.conf", "others.conf"},
		Disks: []string{"orders", "orderlog"}},
	{Name: "sg-legacy", Product: "serviceguard", Nodes: []string{"old1", "old2", "old3"},
		Files: []string{"cmclconfig.ascii", "ledger/ledger.conf", "mail/mail.conf", "print/print.conf"},
		Disks: []string{"ledger", "ledgerlog", "mail"}},
	{Name: "sg-campus", Product: "serviceguard", Files: []string{"cluster.ascii", "packages.conf"},
		Nodes: []string{"east1", "east2", "west1", "west2"}},
	{Name: "pcmk-web", Product: "pacemaker", Files: []string{"cib.xml", "corosync.conf"},
		Nodes: []string{"web1", "web2", "web3"}, Disks: []string{"webdb"}},
	{Name: "pcmk-queues", Product: "pacemaker", Files: []string{"crm.txt"}, Nodes: []string{"mq1", "mq2", "mq3"}},
	{Name: "pcmk-sites", Product: "pacemaker", Files: []string{"pcs.txt"},
		Nodes: []string{"app1", "app2", "app3", "app4"}},
}
