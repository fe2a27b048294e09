package vcs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// objects translates what stands outside of groups.
func (im *importer) objects(files []source.File) {
	var cluster *cf.Object
	for _, o := range im.in.Objects {
		im.once(o)
		switch {
		case o.Kind == "system":
			im.node(o)
		case o.Kind == "cluster" && cluster != nil:
			im.Errors.Add(o.At, "there is a second cluster definition", "import one main.cf at a time")
		case o.Kind == "cluster":
			cluster = o
		case o.Kind != "site":
			im.Report.Add(o.At, o.Kind+" "+o.Name, "", remoteCluster)
		}
	}
	if cluster == nil || len(im.Config.Nodes) == 0 {
		if !im.Lost && len(files) > 0 {
			im.Errors.Add(source.Pos{File: files[0].Name}, "this is no main.cf: it lacks a cluster or a system",
				"name /etc/VRTSvcs/conf/config/main.cf of a node")
		}
		im.Lost = true
		return
	}
	im.cluster(cluster)
	im.sites()
}

func (im *importer) cluster(o *cf.Object) {
	cl, object := im.Config.Cluster, "cluster "+o.Name
	cl.Name = o.Name
	im.From(protoyaml.Object("cluster", ""), o.At)
	for _, a := range o.Attrs {
		switch {
		case a.Name == "Statistics":
			cl.MeasureLoad = strings.EqualFold(a.Word(), "Enabled")
		case !im.set(cl, object, a):
			im.unknown(cl, object, a, clusterTopics)
		}
	}
	// These triggers need no attribute: they run if their program is there.
	present, _ := im.Names(home + "/bin/triggers")
	for _, name := range []string{"injeopardy", "loadwarning", "sysjoin", "sysoffline", "sysup"} {
		if slices.Contains(present, name) && !slices.Contains(cl.TriggersEnabled, name) {
			cl.TriggersEnabled = append(cl.TriggersEnabled, name)
		}
	}
	if len(cl.TriggersEnabled) > 0 {
		cl.TriggerPath, cl.TriggerArguments = triggerPath(cl.TriggerPath), new("vcs")
		im.Report.Add(o.At, object, strings.Join(cl.TriggersEnabled, ", "), triggers.With(cl.TriggerPath))
	}
}

func (im *importer) node(o *cf.Object) {
	n, object := &v1.Node{Name: o.Name}, "system "+o.Name
	im.Config.Nodes = append(im.Config.Nodes, n)
	im.From(protoyaml.Object("node", o.Name), o.At)
	for _, a := range o.Attrs {
		switch {
		case a.Name == "Frozen":
			n.Frozen, _ = im.boolean(a, a.Word())
		case a.Name == "Site":
			n.Site = a.Word()
		case a.Name == "SystemRebootAction": // empty: groups are not failed over
			n.EvacuateOnShutdown = new(a.Word() != "")
		case !im.set(n, object, a):
			im.unknown(n, object, a, systemTopics)
		}
	}
}

// sites gives nodes their site, and the cluster the one with the lowest Preference.
func (im *importer) sites() {
	cl := im.Config.Cluster
	best := int64(-1)
	for _, o := range im.in.Objects {
		if o.Kind != "site" {
			continue
		}
		for _, a := range o.Attrs {
			if a.Name != "SystemList" && a.Name != "Preference" {
				im.Report.Add(a.At, "site "+o.Name, shown(a), unknownAttribute)
			}
		}
		list, _ := o.Find("SystemList")
		for _, name := range list.Words() {
			if im.system(list.At, name) {
				im.Node(name).Site = o.Name
			}
		}
		if a, ok := o.Find("Preference"); ok && cl.PreferredFencing == v1.PreferredFencing_PREFERRED_FENCING_SITE {
			if n, ok := im.number(a, a.Word()); ok && (best < 0 || n < best) {
				best, cl.PreferredSite = n, o.Name
			}
		}
	}
	if cl.PreferredFencing == v1.PreferredFencing_PREFERRED_FENCING_SITE && cl.PreferredSite == "" {
		cl.PreferredFencing = v1.PreferredFencing_PREFERRED_FENCING_UNSPECIFIED
		im.Report.Add(im.in.Objects[0].At, "cluster "+cl.Name, "PreferredFencingPolicy = Site", noPreference)
	}
}

var severities = map[string]v1.Severity{"information": v1.Severity_SEVERITY_INFORMATION,
	"warning": v1.Severity_SEVERITY_WARNING, "error": v1.Severity_SEVERITY_ERROR,
	"severeerror": v1.Severity_SEVERITY_CRITICAL}

// notifiers makes those of the cluster of a NotifierMngr resource: one for each receiver.
func notifiers(c *conversion) {
	cl := c.Config.Cluster
	add := func(a cf.Attr, to cf.Item, n *v1.Notifier) {
		n.Name, n.Severity = foreign.Name(c.res.Name+"-"+to.Word), severities[strings.ToLower(to.To)]
		if n.Severity == 0 {
			c.Errors.Add(a.At, to.Word+" has no severity", "write Information, Warning, Error or SevereError")
		} else if !slices.ContainsFunc(cl.Notifiers, func(o *v1.Notifier) bool { return o.Name == n.Name }) {
			cl.Notifiers = append(cl.Notifiers, n)
			c.From(protoyaml.Object("cluster", "").Object("notifier", n.Name), a.At)
		}
	}
	server, from, port := c.word("SmtpServer"), c.word("SmtpFromPath"), c.word("SnmpdTrapPort")
	if from == "" {
		from = "holdfast@" + server
	}
	mail := c.take("SmtpRecipients")
	for _, to := range mail.Items {
		add(mail, to, &v1.Notifier{Way: &v1.Notifier_Mail{Mail: &v1.MailNotifier{Server: server, From: from,
			To: []string{to.Word}}}})
	}
	consoles := c.take("SnmpConsoles")
	for _, to := range consoles.Items {
		address := to.Word
		if port != "" && !strings.Contains(address, ":") {
			address += ":" + port
		}
		add(consoles, to, &v1.Notifier{Way: &v1.Notifier_Snmp{Snmp: &v1.SnmpNotifier{Server: address}}})
		c.report(consoles, otherMIB)
	}
	if a := c.take("SnmpCommunity"); a.Word() != "" && a.Word() != "public" {
		c.report(a, community)
	}
}
