package attr

import (
	"regexp"
	"slices"
	"strings"
)

// What OCF agents do to data. They are named by the agent alone, since distributions choose different providers.

// storageAgent also matches what people derive from the usual agents, such as LVM2 or xcatVirtualDomain.
var storageAgent = regexp.MustCompile(`(?i)filesystem|lvm|volgroup|scsi|raid|drbd|zfs|evms|nvme|persist|disk$|` +
	`virtualdomain|^(xen|vm$|vmware|manageve|lxc$|aoetarget|crypt$|vdo-vol|sfex|gcp-pd-move|openstack-cinder-volume|` +
	`lustre|gpfs|oraasm)`)

var harmlessAgents = strings.Fields(`Dummy Stateful Delay IPaddr IPaddr2 IPv6addr IPsrcaddr Route SendArp VIPArip
	portblock iface-bridge iface-vlan iface-macvlan MailTo AudibleAlarm WinPopup dnsupdate symlink ldirectord
	conntrackd azure-lb gcp-ilb aliyun-vpc-move-ip aws-vpc-move-ip aws-vpc-route53 awseip awsvip gcp-vpc-move-ip
	gcp-vpc-move-route gcp-vpc-move-vip ocivip openstack-floating-ip openstack-virtual-ip`)

// OCFWritesDisks says that an agent is known to write to disks that other nodes can reach, or to open them for that.
func OCFWritesDisks(agent string) bool { return storageAgent.MatchString(agent) }

// OCFIsHarmless says that an agent is known to keep no data that a second node could damage.
func OCFIsHarmless(agent string) bool { return slices.Contains(harmlessAgents, agent) }
