package config

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
)

// clearSecrets returns a fault for each secret in a fence parameter that base does not have. Those that it has must
// not block other changes: Lint notes them.
func clearSecrets(base, cl *v1.Cluster) (faults []Fault) {
	for _, d := range cl.GetFenceDevices() {
		for _, key := range sortedKeys(d.GetParameters()) {
			value := d.GetParameters()[key]
			if !secret.Name(key) || value == "" || value == secret.Hidden || hasKey(secretParameters, key) ||
				slices.ContainsFunc(base.GetFenceDevices(), func(old *v1.FenceDevice) bool {
					was := old.GetParameters()[key]
					return old.GetName() == d.GetName() && (was == value || was == secret.Hidden)
				}) {
				continue
			}
			at := objectPath(KindCluster, "", 0).Object("fenceDevice", d.GetName()).Field("parameters").Field(key)
			faults = append(faults, secretInClear(at.String(), key+"_file"))
		}
	}
	return faults
}

func secretInClear(path, instead string) Fault {
	return Fault{Path: path, OnKey: true, Problem: "would be readable in exports, backups and the log",
		Fix: "put it into a file that only root can read, the same on all nodes, and write " + instead +
			": with its path"}
}

// mergeSecrets puts the secrets of base where cfg, an edited export, has them hidden, and refuses new ones in clear.
func mergeSecrets(base, cfg *v1.Configuration) (faults []Fault) {
	for _, path := range secret.Restore(cfg, base) {
		faults = append(faults,
			Fault{Path: path, Problem: "has " + secret.Hidden + " in a value that is new or changed",
				Fix: "write the whole value, or leave it as it was exported"})
	}
	return append(faults, clearSecrets(base.GetCluster(), cfg.GetCluster())...)
}

// DiffHidden is Diff without the values of secrets.
func DiffHidden(old, new *v1.Configuration) []*v1.Change {
	changes := Diff(old, new)
	hiddenOld, hiddenNew := secret.Hide(old), secret.Hide(new)
	if hiddenOld == old && hiddenNew == new {
		return changes
	}
	visible := map[string]*v1.Change{}
	for _, c := range Diff(hiddenOld, hiddenNew) {
		visible[c.GetPath()] = c
	}
	for _, c := range changes {
		c.Old, c.New = secret.Hidden, secret.Hidden
		if v := visible[c.GetPath()]; v != nil {
			c.Old, c.New = v.GetOld(), v.GetNew()
		}
	}
	return changes
}

// SecretFiles are the files from which the notifiers of a cluster read secrets.
func SecretFiles(cl *v1.Cluster) (paths []string) {
	for _, n := range cl.GetNotifiers() {
		snmp, hook := n.GetSnmp(), n.GetWebhook()
		paths = append(paths, n.GetMail().GetPasswordFile(), hook.GetHeadersFile(), hook.GetUrlFile(),
			snmp.GetCommunityFile(), snmp.GetAuthFile(), snmp.GetPrivacyFile())
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(p string) bool { return p == "" })
}
