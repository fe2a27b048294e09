package vcs

import (
	"cmp"
	"fmt"
	"math/bits"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A mapping says how resources of one of the product's types become those of a bundled type, and back.
type mapping struct {
	to string
	// same are attributes that keep their values, by name or as THEIRS=OURS. With all, that holds for each of ours.
	same string
	all  bool
	// idle attributes steer what Holdfast does in its own way. With NAME=VALUE, only that value is harmless.
	idle string
	// in converts the other attributes, and out converts them back. Export uses the mappings that have out.
	in  func(*conversion)
	out func(*reversal)
	// noRestart: the product does not restart these in place unless it is told to, and Holdfast would.
	noRestart bool
	// dissolves: the resource becomes something else than a resource.
	dissolves bool
}

// pairs of their and our names.
func (m mapping) pairs(t *v1.ResourceType) (pairs [][2]string) {
	for _, word := range strings.Fields(m.same) {
		theirs, ours, _ := strings.Cut(word, "=")
		pairs = append(pairs, [2]string{theirs, cmp.Or(ours, theirs)})
	}
	for _, a := range t.GetAttributes() {
		if m.all {
			pairs = append(pairs, [2]string{a.Name, a.Name})
		}
	}
	return pairs
}

func nothing(*reversal) {}

var mappings = map[string]mapping{
	"Application": {to: "Application", same: "User PidFiles", noRestart: true, in: applicationIn, out: applicationOut},
	"Process": {to: "Process", same: "PathName Arguments PidFile UserName=User", idle: "IgnoreArgs=0",
		noRestart: true, in: processIn, out: nothing},
	"ProcessOnOnly": {to: "Process", same: "PathName Arguments PidFile UserName=User", idle: "IgnoreArgs=0",
		noRestart: true, in: func(c *conversion) {
			processIn(c)
			c.report(cf.Attr{At: c.res.At}, onOnly)
		}},
	"FileOnOff":  {to: "FileOnOff", same: "PathName", out: nothing},
	"FileOnOnly": {to: "FileOnOnly", same: "PathName", out: nothing},
	"FileNone":   {to: "FileNone", same: "PathName", out: nothing},
	"ElifNone":   {to: "ElifNone", same: "PathName", out: nothing},
	"Phantom":    {to: "Phantom", idle: "Dummy", out: nothing},
	"Proxy": {to: "Proxy", same: "TargetResName TargetSysName", out: func(r *reversal) { r.take("TargetGroup") },
		in: func(c *conversion) { c.out["TargetGroup"] = c.groupOf[c.other(c.out["TargetResName"]).Name] }},

	"IP":  {to: "IP", same: "Device", idle: "ArpDelay IfconfigTwice", in: addressIn, out: addressOut},
	"NIC": {to: "NIC", same: "Device NetworkHosts", idle: "PingOptimize Mii NetworkType Protocol", out: nothing},
	"MultiNICA": {to: "MultiNIC", same: "NetworkHosts Failback", in: multiNICIn, out: multiNICOut,
		idle: "HandshakeInterval RetestInterval PingOptimize Mii ArpDelay IfconfigTwice"},
	"MultiNICB": {to: "MultiNIC", same: "NetworkHosts Failback OfflineTestRepeatCount OnlineTestRepeatCount",
		idle: "LinkTestRatio IgnoreLinkStatus UseMpathd=0 ConfigCheck NoBroadcast",
		in:   func(c *conversion) { c.out["Devices"] = foreign.Join(c.take("Device").Words()) }},
	"IPMultiNIC":  {to: "IPMultiNIC", idle: "IfconfigTwice", in: onMultiNICIn, out: onMultiNICOut},
	"IPMultiNICB": {to: "IPMultiNIC", idle: "DeviceChoice=0", in: onMultiNICIn},

	"Mount": {to: "Mount", same: "MountPoint MountOpt FsckOpt", in: mountIn, out: mountOut,
		idle: "SnapUmount CkptUmount VxFSMountLock ReuseMntPt OptCheck=0 RecursiveMnt=0 SecondLevelMonitor=0 " +
			"SecondLevelTimeout CacheRestoreAccess"},
	"DiskGroup": {to: "DiskGroup", same: "DiskGroup", in: diskGroupIn("DiskGroup"), out: nothing,
		idle: "StartVolumes StopVolumes UmountVolumes=0 MonitorReservation Reservation ClearClone DiskGroupType"},
	"Volume":       {to: "Volume", same: "DiskGroup Volume", out: nothing},
	"CVMVxconfigd": {to: "VolumeDaemon", idle: "CVMVxconfigdArgs", out: nothing},
	"CVMCluster": {to: "CVMCluster", out: nothing,
		idle: "CVMClustName CVMNodeId CVMNodeAddr CVMTransport CVMTimeout PortConfigd PortKmsgd"},
	"CVMVolDg": {to: "CVMVolDg", same: "CVMDiskGroup CVMVolume CVMActivation", in: diskGroupIn("CVMDiskGroup"),
		idle: "CVMDGAction CVMDeportOnOffline CVMDeactivateOnOffline ClearClone",
		out:  func(r *reversal) { r.asList("CVMVolume") }},
	"CFSMount": {to: "CFSMount", in: cfsMountIn, out: cfsMountOut,
		idle: "Primary SetPrimary RemountRes ForceOff MountType AMFMountType"},
	"RVG": {to: "Replica", same: "DiskGroup RVG=Replica", idle: "SRL RLinks",
		in: func(c *conversion) { c.report(cf.Attr{At: c.res.At}, replica) }, out: nothing},
	"RVGPrimary": {to: "ReplicaPrimary", idle: "AutoResync=0 BunkerSyncTimeOut", in: primaryIn, out: primaryOut},
	// It was online on all nodes. A Replica resource is online only on the master, and the replica needs none.
	"RVGShared": {dissolves: true, idle: "DiskGroup RVG",
		in: func(c *conversion) { c.report(cf.Attr{At: c.res.At}, replica) }},
	"RVGSharedPri": {to: "ReplicaPrimary", idle: "AutoResync=0 VCSResLock", in: func(c *conversion) {
		primaryIn(c)
		c.out["Shared"] = "true"
	}},

	"LVMVolumeGroup": {to: "LVMVolumeGroup", same: "VolumeGroup", idle: "StartVolumes EnableLVMTagging", out: nothing,
		in: func(c *conversion) { c.report(cf.Attr{At: c.res.At}, lvmSystemID) }},
	"NFS": {to: "NFS", same: "Nproc", idle: "Protocol=tcp Protocol=all LockFileTimeout",
		in: nfsIn, out: nfsOut},
	"NFSRestart": {to: "NFSRestart", same: "LocksPathName=StateDir", idle: "NFSRes Lower NFSLockFailover",
		in: nfsRestartIn},
	"Share": {to: "Share", same: "PathName Client OtherClients Options", idle: "NFSRes", in: shareIn, out: nothing},
	"SambaServer": {to: "SambaServer", same: "ConfFile=ConfigFile", out: nothing,
		idle: "LockDir PidFile IndepthMonitorCyclePeriod ResponseTimeout"},
	"Apache": {to: "Apache", same: "ConfigFile", in: apacheIn, out: nothing,
		idle: "PidFile ResLogLevel SecondLevelTimeout IntentionalOffline=0"},
	"DNS": {to: "DNS", same: "Domain ResRecord TTL StealthMasters TSIGKeyFile OffDelRR", idle: "RefreshInterval=0",
		in: dnsIn, out: nothing},
	"KVMGuest": {to: "Libvirt", same: "GuestName=Domain", idle: "DelayAfterGuestOnline=5", out: nothing,
		in: func(c *conversion) { c.take("DelayAfterGuestOffline") }},
	"CoordPoint": {to: "CoordPoint", same: "FaultTolerance", idle: "ActionOnCoordPointFault=None", out: nothing},
	"RemoteGroup": {to: "RemoteGroup", same: "GroupName ControlMode", in: remoteGroupIn,
		idle: "Port Username Password DomainType BrokerIp OfflineWaitTime=0"},
	"NotifierMngr": {dissolves: true, in: notifiers, idle: "MessagesQueue EngineListeningPort NotifierListeningPort " +
		"SmtpServerTimeout SmtpServerVrfyOff MessageExpiryInterval"},
}

// other finds a resource that an attribute names.
func (c *conversion) other(name string) *cf.Object {
	if o := c.resources[name]; o != nil {
		return o
	}
	if !c.Lost && !c.res.Broken {
		c.Errors.Add(c.res.At, fmt.Sprintf("%s %s refers to resource %q, and there is none", c.res.Kind, c.res.Name,
			name), "")
	}
	return &cf.Object{}
}

func processIn(c *conversion) {
	if _, _, err := foreign.Split(c.out["Arguments"]); err != nil {
		c.out["Arguments"] = foreign.Join(strings.Fields(c.out["Arguments"]))
		c.Report.Add(c.res.At, c.res.Kind+" "+c.res.Name, "Arguments", plainArguments)
	}
}

func applicationOut(r *reversal) {
	for _, name := range programs {
		r.put(name, r.take(name))
	}
	r.asList("PidFiles")
	var lines []string
	for line := range strings.SplitSeq(r.take("MonitorProcesses"), ";") {
		if words, _, _ := foreign.Split(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	r.out["MonitorProcesses"] = cf.List(lines...)
}

// prefixLength reads NetMask or PrefixLen. Without both it is that of the address's class, as ifconfig has it.
func (c *conversion) prefixLength(mask, length cf.Attr, address string) string {
	addr, err := netip.ParseAddr(address)
	if err != nil {
		return "24" // the check reports the address
	}
	if addr.Is6() {
		if n, err := strconv.Atoi(length.Word()); err != nil || n < 1 || n > 128 {
			c.Errors.Add(length.At, "an IPv6 address needs a PrefixLen from 1 to 128", "")
		}
		return length.Word()
	}
	word := mask.Word()
	value, err := strconv.ParseUint(word, 0, 32)
	if a, notAddress := netip.ParseAddr(word); notAddress == nil && a.Is4() {
		b := a.As4()
		value, err = uint64(b[0])<<24|uint64(b[1])<<16|uint64(b[2])<<8|uint64(b[3]), nil
	}
	ones := bits.LeadingZeros32(^uint32(value))
	switch {
	case word == "":
		ones, _ = net.IP(addr.AsSlice()).DefaultMask().Size()
		c.report(mask, noNetMask.With(ones))
	case err == nil && value >= 1 && value <= 32:
		ones = int(value)
	case err != nil || ones == 0 || ones != bits.OnesCount64(value):
		c.Errors.Add(mask.At, fmt.Sprintf("%q is no netmask", word), "write it like 255.255.255.0")
	}
	return strconv.Itoa(ones)
}

func addressIn(c *conversion) {
	mask, length := c.take("NetMask"), c.take("PrefixLen")
	if address := c.word("Address"); address != "" {
		c.out["Address"] = address + "/" + c.prefixLength(mask, length, address)
	}
}

func addressOut(r *reversal) {
	if p, err := netip.ParsePrefix(r.take("Address")); err == nil {
		r.put("Address", p.Addr().String())
		maskOut(r, p)
	}
}

func maskOut(r *reversal, p netip.Prefix) {
	if p.Addr().Is4() {
		r.put("NetMask", net.IP(net.CIDRMask(p.Bits(), 32)).String())
	} else {
		r.put("PrefixLen", strconv.Itoa(p.Bits()))
	}
}

func multiNICIn(c *conversion) {
	cards, mask, length := c.take("Device"), c.take("NetMask"), c.take("PrefixLen")
	c.out["Devices"] = foreign.Join(cards.Words())
	// With one address for all cards it moves. Different ones stay where they are.
	base := ""
	for i, card := range cards.Items {
		if i > 0 && card.To != base {
			return
		}
		base = card.To
	}
	if base != "" {
		c.out["BaseAddresses"] = base + "/" + c.prefixLength(mask, length, base)
	}
}

func multiNICOut(r *reversal) {
	base := ""
	if p, err := netip.ParsePrefix(r.left["BaseAddresses"]); err == nil {
		r.take("BaseAddresses")
		base = p.Addr().String()
		maskOut(r, p)
	}
	cards := cf.Value{Braces: true}
	for card := range strings.FieldsSeq(r.take("Devices")) {
		cards.Items = append(cards.Items, cf.Item{Word: card, To: base, Pair: true})
	}
	r.out["Device"] = cards
}

func onMultiNICIn(c *conversion) {
	addressIn(c)
	cards := c.other(cmp.Or(c.word("MultiNICAResName"), c.word("MultiNICResName"), c.word("BaseResName")))
	if c.out["MultiNIC"] = cards.Name; c.groupOf[cards.Name] != c.group.Name {
		c.out["MultiNICGroup"] = c.groupOf[cards.Name]
	}
}

func onMultiNICOut(r *reversal) {
	addressOut(r)
	r.take("MultiNICGroup")
	r.put("MultiNICAResName", r.take("MultiNIC"))
}

const (
	theirVolumes = "/dev/vx/dsk/"
	ourVolumes   = "/dev/holdfast/"
)

// ourDevice is the name that a volume's device has here.
func ourDevice(device string) string {
	if volume, ok := strings.CutPrefix(device, theirVolumes); ok {
		return ourVolumes + volume
	}
	return device
}

func theirDevice(device string) string {
	if volume, ok := strings.CutPrefix(device, ourVolumes); ok {
		return theirVolumes + volume
	}
	return device
}

func mountIn(c *conversion) {
	if point := c.out["MountPoint"]; point != "" {
		c.out["MountPoint"] = path.Clean(point)
	}
	c.out["BlockDevice"] = ourDevice(c.word("BlockDevice"))
	kind := c.take("FSType")
	if c.out["FSType"] = kind.Word(); kind.Word() == "vxfs" {
		c.out["FSType"] = "xfs"
		c.report(kind, foreign.OtherFileSystem)
		kept, lost := foreign.WithoutVxFS(c.out["MountOpt"])
		if c.out["MountOpt"] = kept; lost != "" {
			c.report(cf.Attr{At: kind.At, Name: "MountOpt", Value: cf.Scalar(lost)}, foreign.VxFSOptions(lost))
		}
	}
	if n := c.word("CreateMntPt"); n != "" && n != "0" {
		c.out["CreateMountPoint"] = "true"
	}
	// The command line needs % before a dash, and some files have kept it.
	c.out["FsckOpt"] = strings.TrimPrefix(c.out["FsckOpt"], "%")
}

func mountOut(r *reversal) {
	r.put("BlockDevice", theirDevice(r.take("BlockDevice")))
	r.put("FSType", r.take("FSType"))
	if r.take("CreateMountPoint") == "true" {
		r.put("CreateMntPt", "1")
	}
	if r.out["FsckOpt"].Word() == "" { // it has no default there
		r.put("FsckOpt", "-y")
	}
}

func diskGroupIn(attribute string) func(*conversion) {
	return func(c *conversion) {
		c.report(cf.Attr{At: c.res.At, Name: attribute, Value: cf.Scalar(c.out[attribute])}, foreign.DiskGroup)
	}
}

func primaryIn(c *conversion) {
	rvg := c.other(c.word("RvgResourceName"))
	group, _ := rvg.Find("DiskGroup")
	name, _ := rvg.Find("RVG")
	c.out["DiskGroup"], c.out["Replica"] = group.Word(), name.Word()
	if a := c.take("AutoTakeover"); a.Word() != "0" {
		c.report(a, autoTakeover)
	}
}

func primaryOut(r *reversal) {
	group, name := r.take("DiskGroup"), r.take("Replica")
	for _, g := range r.cfg.GetGroups() {
		for _, o := range g.GetResources() {
			if a := o.GetAttributes(); o.GetType() == "Replica" && a["DiskGroup"] == group && a["Replica"] == name {
				r.put("RvgResourceName", o.GetName())
			}
		}
	}
	r.put("AutoTakeover", bit(r.take("AutoTakeover") == "true"))
}

// recoversLocks says whether an NFSRestart resource is the upper one of a group whose locks fail over.
func recoversLocks(o *cf.Object) bool {
	locks, _ := o.Find("LocksPathName")
	lower, _ := o.Find("Lower")
	return locks.Word() != "" && lower.Word() != "1"
}

func nfsIn(c *conversion) {
	c.out["Version3"] = "true"
	if a := c.take("NFSv4Support"); a.Word() != "1" {
		c.report(a, nfsVersion4)
	}
	if a := c.take("NFSSecurity"); a.Word() == "1" {
		c.report(a, nfsSecurity)
	}
}

func nfsOut(r *reversal) {
	r.take("Version3")
	r.put("NFSv4Support", "1")
}

func nfsRestartIn(c *conversion) {
	c.report(cf.Attr{At: c.res.At, Name: "LocksPathName", Value: cf.Scalar(c.out["StateDir"])}, nfsLocks)
	c.out["Address"] = c.addressOf(c.group.Name)
}

// addressOf is the first service address of a group; empty: it has none.
func (im *importer) addressOf(group string) string {
	for _, o := range im.groups[group].Resources {
		if a, ok := o.Find("Address"); ok && strings.HasPrefix(o.Kind, "IP") {
			return a.Word()
		}
	}
	return ""
}

func shareIn(c *conversion) {
	c.out["Client"] = cmp.Or(c.out["Client"], "*")
	c.out["Options"] = strings.ReplaceAll(strings.TrimPrefix(c.out["Options"], "-o "), " ", "")
}

func apacheIn(c *conversion) {
	if dir := c.word("httpdDir"); dir != "" {
		c.out["Program"] = path.Join(dir, "httpd")
	}
	host, port := c.word("HostName"), c.word("Port")
	if deep := c.word("SecondLevelMonitor"); deep == "1" {
		c.out["URL"] = "http://" + net.JoinHostPort(cmp.Or(host, "localhost"), cmp.Or(port, "80")) + "/"
	}
}

func dnsIn(c *conversion) {
	if c.out["StealthMasters"] == "" {
		c.out["StealthMasters"] = c.out["Domain"]
		c.report(cf.Attr{At: c.res.At}, noMasters)
	}
}

func remoteGroupIn(c *conversion) {
	c.out["IpAddress"] = net.JoinHostPort(c.word("IpAddress"), "7946")
	c.out["CredentialsDir"] = path.Join("/etc/holdfast/remote", c.res.Name)
	if system := c.word("VCSSysName"); !strings.EqualFold(system, "ANY") {
		c.out["VCSSysName"] = system
	}
	c.report(cf.Attr{At: c.res.At}, remoteGroup.With(c.out["CredentialsDir"]))
}
