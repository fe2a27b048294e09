package serviceguard

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

type writer struct{ strings.Builder }

// put writes a line, unless the value is empty.
func (w *writer) put(key, value string) {
	if strings.ContainsAny(value, " \t#\"") {
		value = `"` + strings.ReplaceAll(value, `"`, `\"`) + `"`
	}
	if value != "" {
		fmt.Fprintf(w, "%-35s %s\n", key, value)
	}
}

func (w *writer) all(key string, values []string) {
	for _, v := range values {
		w.put(key, v)
	}
}

func choice(b bool, yes, no string) string {
	if b {
		return yes
	}
	return no
}

func limit(d *durationpb.Duration) string {
	return choice(d == nil, "no_timeout", fmt.Sprint(d.GetSeconds()+int64(min(d.GetNanos(), 1))))
}

// subnetOf leaves out the prefix length, as the product does, where the importer guesses the same.
func subnetOf(text string) string {
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return text
	}
	return choice(p.Addr().Is4() && p.Bits() == 24, p.Masked().Addr().String(), p.Masked().String())
}

// WritePackage prints a package as the file of a modular one. The file has no place for frozen and takeover.
func WritePackage(p *v1.Package) []byte {
	var w writer
	w.put("package_name", p.GetName())
	kind := map[v1.PackageType]string{v1.PackageType_PACKAGE_TYPE_MULTI_NODE: "multi_node",
		v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE: "system_multi_node"}[p.GetType()]
	w.put("package_type", cmp.Or(kind, "failover"))
	if w.all("node_name", p.GetNodeName()); len(p.GetNodeName()) == 0 {
		w.put("node_name", "*")
	}
	w.put("auto_run", choice(p.AutoRun == nil || p.GetAutoRun(), "yes", "no"))
	w.put("node_fail_fast_enabled", choice(p.GetNodeFailFastEnabled(), "yes", "no"))
	w.put("run_script_timeout", limit(p.GetRunScriptTimeout()))
	w.put("halt_script_timeout", limit(p.GetHaltScriptTimeout()))
	w.put("successor_halt_timeout", limit(p.GetSuccessorHaltTimeout()))
	if kind == "" {
		w.put("failover_policy", cmp.Or(p.GetFailoverPolicy(), "configured_node"))
		w.put("failback_policy", cmp.Or(p.GetFailbackPolicy(), "manual"))
		w.put("priority", choice(p.GetPriority() == 0, "no_priority", fmt.Sprint(p.GetPriority())))
	}
	for _, d := range p.GetDependencies() {
		w.put("dependency_name", d.GetName())
		w.put("dependency_condition", d.GetPackage()+choice(d.GetDown(), " = down", " = up"))
		w.put("dependency_location", cmp.Or(d.GetLocation(), "same_node"))
	}
	for _, name := range foreign.Keys(p.GetWeights()) {
		w.put("weight_name", name)
		value := float64(p.GetWeights()[name]*1000+int64(p.GetWeightsThousandths()[name])) / 1000
		w.put("weight_value", strconv.FormatFloat(value, 'f', -1, 64))
	}
	for _, s := range p.GetMonitoredSubnets() {
		w.put("monitored_subnet", subnetOf(s.GetSubnet()))
		w.put("monitored_subnet_access", choice(s.GetPartial(), "partial", "full"))
	}
	for _, a := range p.GetIpAddress() {
		address, _, _ := strings.Cut(a, "/")
		w.put("ip_subnet", subnetOf(a))
		w.put("ip_address", address)
	}
	for _, s := range p.GetServices() {
		w.put("service_name", s.GetName())
		w.put("service_cmd", s.GetCmd())
		w.put("service_restart", cmp.Or(map[int32]string{0: "none", -1: "unlimited"}[s.GetRestart()],
			fmt.Sprint(s.GetRestart())))
		w.put("service_fail_fast_enabled", choice(s.GetFailFastEnabled(), "yes", "no"))
		w.put("service_halt_timeout", limit(cmp.Or(s.GetHaltTimeout(), &durationpb.Duration{})))
	}
	for _, g := range p.GetGenericResources() {
		w.put("generic_resource_name", g.GetName())
		w.put("generic_resource_evaluation_type",
			choice(g.GetBeforeStart(), "before_package_start", "during_package_start"))
		w.put("generic_resource_up_criteria", g.GetUpCriteria())
	}
	w.all("vxvm_dg", p.GetVg())
	var mounts, umounts uint32
	for _, m := range p.GetMounts() {
		w.put("fs_name", m.GetName())
		w.put("fs_server", m.GetServer())
		w.put("fs_directory", m.GetDirectory())
		w.put("fs_type", m.GetType())
		w.put("fs_mount_opt", choice(m.GetMountOpt() == "", "", "-o "+m.GetMountOpt()))
		w.put("fs_fsck_opt", m.GetFsckOpt())
		mounts, umounts = max(mounts, m.GetMountRetryCount()), max(umounts, m.GetUmountRetryCount())
	}
	w.put("fs_mount_retry_count", choice(mounts == 0, "", fmt.Sprint(mounts)))
	w.put("fs_umount_retry_count", choice(umounts == 0, "", fmt.Sprint(umounts)))
	w.all("external_pre_script", p.GetExternalPreScript())
	w.all("external_script", p.GetExternalScript())
	for _, name := range foreign.Keys(p.GetPev()) {
		w.put("pev_"+name, p.GetPev()[name])
	}
	return []byte(w.String())
}
