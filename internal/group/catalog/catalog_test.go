package catalog

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

func TestTypes(t *testing.T) {
	types := Types()
	if !slices.IsSortedFunc(types, func(a, b *v1.ResourceType) int { return strings.Compare(a.Name, b.Name) }) {
		t.Fatal("the types are not sorted")
	}
	if len(slices.CompactFunc(Types(), func(a, b *v1.ResourceType) bool { return a.Name == b.Name })) != len(types) {
		t.Fatal("two agents have the same name")
	}
	for _, typ := range types {
		if !typ.Bundled || typ.Description == "" || typ.Limits.GetMonitorInterval().AsDuration() <= 0 {
			t.Errorf("%s is not described", typ.Name)
		}
		seen := map[string]bool{}
		for _, a := range typ.Attributes {
			if a.Kind == v1.AttributeKind_ATTRIBUTE_KIND_UNSPECIFIED || a.Description == "" || seen[a.Name] ||
				a.Required && a.Default != "" {
				t.Errorf("%s.%s is not described", typ.Name, a.Name)
			}
			seen[a.Name] = true
			if a.Default != "" {
				if err := attr.CheckValue(a.Kind, a.Default); err != nil {
					t.Errorf("%s.%s: default: %v", typ.Name, a.Name, err)
				}
			}
		}
	}
	types[0].Name = "changed"
	if Types()[0].Name == "changed" {
		t.Error("the caller can change the bundled types")
	}
}

type values = map[string]string

func TestCheck(t *testing.T) {
	for _, test := range []struct {
		typ  string
		attr map[string]string
		want string // part of the only fault; empty: none
	}{
		{"Process", values{"PathName": "/usr/sbin/nginx", "Arguments": `-g "daemon off;"`}, ""},
		{"Process", values{}, "PathName is missing"},
		{"Process", values{"PathName": "nginx"}, "not an absolute path"},
		{"Process", values{"PathName": "/x", "Arguments": `"a`}, "is not closed"},
		{"Process", values{"PathName": "/x", "Environment": "A"}, "NAME=value"},
		{"Process", values{"PathName": "/x", "StopWait": "soon"}, "not a duration"},
		{"Process", values{"PathName": "/x", "Argument": "1"}, "not an attribute of type Process"},
		{"Application", values{"StartProgram": "/x", "MonitorProgram": "/y z"}, ""},
		{"Application", values{"StartProgram": "/x"}, "is needed to tell whether it runs"},
		{"Application", values{"StartProgram": "x y", "PidFiles": "/p"}, "no search path"},
		{"Application", values{"StartProgram": "/x", "PidFiles": "p"}, "not an absolute path"},
		{"Application", values{"StartProgram": "/x", "MonitorProcesses": "/a 'b"}, "is not closed"},
		{"IP", values{"Address": "10.0.0.9/24", "Device": "eth0"}, ""},
		{"IP", values{"Address": "2001:db8::9/64", "Device": "eth0.7"}, ""},
		{"IP", values{"Address": "10.0.0.9", "Device": "eth0"}, "prefix length"},
		{"IP", values{"Address": "10.0.0.9/33", "Device": "eth0"}, "prefix length"},
		{"IP", values{"Address": "224.0.0.1/24", "Device": "eth0"}, "can't be given"},
		{"IP", values{"Address": "fe80::1/64", "Device": "eth0"}, "link-local"},
		{"IP", values{"Address": "10.0.0.9/0", "Device": "eth0"}, "prefix length of 0"},
		{"IP", values{"Address": "10.0.0.9/24", "Device": "a-very-long-name"}, "can't be the name"},
		{"NIC", values{"Device": "eth 0"}, "can't be the name"},
		{"NIC", values{"Device": "eth0", "CheckCarrier": "yes"}, "neither true nor false"},
		{"FileOnOff", values{"PathName": "/tmp/x"}, ""},
		{"NIC", values{"Device": "eth0", "NetworkHosts": "10.0.0.1 2001:db8::1"}, ""},
		{"NIC", values{"Device": "eth0", "NetworkHosts": "router"}, "not an address"},
		{"NIC", values{"Device": "eth0", "NetworkHosts": "127.0.0.1"}, "can't tell whether"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "LABEL=data", "FSType": "ext4", "MountOpt": "noatime,data=ordered"},
			""},
		{"Mount", values{"MountPoint": "/", "BlockDevice": "/dev/sda", "FSType": "ext4"}, "can't be mounted at"},
		{"Mount", values{"MountPoint": "/srv/", "BlockDevice": "/dev/sda", "FSType": "ext4"}, "can't be mounted at"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "data", "FSType": "bind"}, "which FSType bind needs"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "/dev/sda", "FSType": "-o"}, "can't be the type"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "/dev/sda", "FSType": "ext4", "MountOpt": "ro, noatime"},
			"without blanks"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "/i", "FSType": "ext4", "MountOpt": "loop"},
			"name the device itself"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "/dev/sda", "FSType": "ext4", "FsckOpt": "-f"},
			"wait for answers"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "/dev/sda", "FSType": "ext4", "Fsck": "sometimes"},
			"none of never, on_failure, always"},
		{"Mount", values{"MountPoint": "/srv", "BlockDevice": "/dev/sda", "FSType": "ext4", "UmountRetries": "-1"},
			"is not between"},
		{"FileNone", values{"PathName": "x"}, "not an absolute path"},
		{"Phantom", nil, ""},
		{"Proxy", values{"TargetGroup": "net"}, "TargetResName is missing"},
		{"GenericResource", values{"Signal": "s"}, ""},
		{"GenericResource", values{"Signal": "s", "UpCriteria": "< 1"}, "never holds"},
		{"PersistentGenericResource", values{"Signal": "s", "UpCriteria": ">= 1"}, "always holds"},
		{"GenericResource", values{"Signal": "s", "Hysteresis": "1"}, "it needs UpCriteria"},
		{"GenericResource", values{"Signal": "s", "UpCriteria": "> 5", "Hysteresis": "-1"}, "is not between"},
		{"GenericResource", values{"Signal": "s", "UnknownIs": "maybe"}, "none of down, up, unknown"},
		{"PackageService", values{"Command": "/x 1 2", "Environment": "A=b"}, ""},
		{"PackageService", values{"Command": "x"}, "not an absolute path"},
		{"PackageService", values{"Command": "/x", "Environment": "A"}, "NAME=value"},
		{"PackageScript", values{"Script": "/x"}, ""},
		{"PackageScript", values{"Script": "/x", "AbortHalt": "1"}, "neither true nor false"},
		{"Subnet", values{"Subnets": "10.1.0.0/16 2001:db8::/64", "NetworkHosts": "10.1.0.1"}, ""},
		{"Subnet", values{"Subnets": "10.1.0.1/16"}, "the subnet is 10.1.0.0/16"},
		{"Subnet", values{"Subnets": "10.1.0.0"}, "is not a subnet"},
		{"Subnet", values{"Subnets": "10.1.0.0/16", "NetworkHosts": "10.2.0.1"}, "is in none of the subnets"},
		{"Subnet", values{"Subnets": "10.1.0.0/16", "Access": "SOME"}, "none of FULL, PARTIAL"},
		{"MultiNIC", values{"Devices": "eth0 eth1", "BaseAddresses": "10.0.0.9/24 2001:db8::9/64", "NetworkHosts": "10.0.0.1"},
			""},
		{"MultiNIC", values{"Devices": "eth0 eth0"}, "named twice"},
		{"MultiNIC", values{"Devices": "eth0 e/1"}, "can't be the name"},
		{"MultiNIC", values{"Devices": "eth0", "BaseAddresses": "10.0.0.9"}, "prefix length"},
		{"MultiNIC", values{"Devices": "eth0", "NetworkHosts": "2001:db8::1"}, "not an IPv4 address"},
		{"MultiNIC", values{"Devices": "eth0", "OnlineTestRepeatCount": "0"}, "is not between"},
		{"IPMultiNIC", values{"Address": "10.0.0.9/24", "MultiNIC": "cards"}, ""},
		{"IPMultiNIC", values{"Address": "fe80::1/64", "MultiNIC": "cards"}, "link-local"},
		{"SystemdUnit", values{"Unit": "nginx"}, ""},
		{"SystemdUnit", values{"Unit": "getty@tty3.service"}, ""},
		{"SystemdUnit", values{"Unit": "getty@.service"}, "is a template"},
		{"SystemdUnit", values{"Unit": "a b"}, "can't be the name of a unit"},
		{"SystemdUnit", values{"Unit": ".service"}, "can't be the name of a unit"},
		{"Datei", nil, "no agent"},
	} {
		errs := Check(&v1.Resource{Name: "r", Type: test.typ, Attributes: test.attr})
		switch {
		case test.want == "" && len(errs) > 0:
			t.Errorf("%s %v: %v", test.typ, test.attr, errs)
		case test.want != "" && (len(errs) != 1 || !strings.Contains(errs[0].Error(), test.want)):
			t.Errorf("%s %v: %v, not %q", test.typ, test.attr, errs, test.want)
		}
	}
}

func TestBadCalls(t *testing.T) {
	r := newRig(t, "sessions")
	for _, c := range []agent.Call{
		{Type: "Prozess", Entry: agent.Monitor},
		{Type: "FileOnOff", Entry: agent.Online, Attributes: values{"PathName": "relative"}},
		{Type: "FileOnOff", Entry: agent.Monitor},
		{Type: "Process", Entry: agent.Online, Attributes: values{"PathName": "/bin/sleep", "Arguments": "'5"}},
		{Type: "Process", Entry: agent.Online, Attributes: values{"PathName": "/does/not/exist"}},
		{Type: "Process", Entry: agent.Online, Attributes: values{"PathName": "/bin/sleep", "User": "no-such-user"}},
		{Type: "IP", Entry: agent.Online, Attributes: values{"Address": "192.0.2.9/24", "Device": "no-such-card"}},
	} {
		if res := r.Call(c); res.Err == "" || res.TimedOut {
			t.Errorf("%s of %s %v: %+v", c.Entry, c.Type, c.Attributes, res)
		}
	}
}
