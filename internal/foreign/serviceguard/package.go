package serviceguard

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/group/packages"
)

// A builder makes one package of its lines.
type builder struct {
	*importer
	p      *v1.Package
	at     source.Pos
	object string
	path   protoyaml.Path
	// What later lines belong to, and what can be judged only at the end.
	ipSubnet, weight, runScript, haltScript line
	vgchange, deactivations                 line
	lastStep                                int
	monitored                               []line
	volumeGroups                            []line
	mountRetries, umountRetries             *uint32
	shares                                  map[string]int64
}

const longestTimeout = 4294

// keywords of packages, with what each does. Legacy files use the same ones, and a few older names.
var keywords = map[string]func(*builder, line){
	"package_name": func(*builder, line) {},
	"package_type": func(b *builder, l line) {
		b.p.Type = map[string]v1.PackageType{"multi_node": v1.PackageType_PACKAGE_TYPE_MULTI_NODE,
			"system_multi_node": v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE,
		}[b.word(l, "failover", "multi_node", "system_multi_node")]
	},
	"module_name": func(b *builder, l line) {
		if namesToolkit(l) {
			b.report(l, toolkit)
		}
	},
	"node_name": func(b *builder, l line) {
		b.From(b.path.Field("nodeName").Index(len(b.p.NodeName)), l.at)
		b.p.NodeName = append(b.p.NodeName, l.value)
	},
	"auto_run":               (*builder).autoRun,
	"pkg_switching_enabled":  (*builder).autoRun,
	"node_fail_fast_enabled": func(b *builder, l line) { b.p.NodeFailFastEnabled = b.yes(l) },
	"run_script":             func(b *builder, l line) { b.runScript = l },
	"halt_script":            func(b *builder, l line) { b.haltScript = l },
	"run_script_timeout":     func(b *builder, l line) { b.p.RunScriptTimeout = b.timeout(l, false) },
	"halt_script_timeout":    func(b *builder, l line) { b.p.HaltScriptTimeout = b.timeout(l, false) },
	"successor_halt_timeout": func(b *builder, l line) { b.p.SuccessorHaltTimeout = b.timeout(l, true) },
	"failover_policy": func(b *builder, l line) {
		b.From(b.path.Field("failoverPolicy"), l.at)
		if w := b.word(l, "configured_node", "min_package_node", "site_preferred",
			"site_preferred_manual"); w != "configured_node" {
			b.p.FailoverPolicy = w
		}
	},
	"failback_policy": func(b *builder, l line) {
		if w := b.word(l, "manual", "automatic"); w != "manual" {
			b.p.FailbackPolicy = w
		}
	},
	"priority": func(b *builder, l line) {
		if b.From(b.path.Field("priority"), l.at); !strings.EqualFold(l.value, "no_priority") {
			b.p.Priority = uint32(b.number(l, 3000))
		}
	},
	"dependency_name": func(b *builder, l line) {
		b.From(b.path.Object("dependency", l.value), l.at)
		b.p.Dependencies = append(b.p.Dependencies, &v1.PackageDependency{Name: l.value})
	},
	"dependency_condition": of("dependency_name", dependency, func(b *builder, d *v1.PackageDependency, l line) {
		name, state, _ := strings.Cut(l.value, "=")
		l.value = strings.TrimSpace(state)
		d.Package, d.Down = strings.TrimSpace(name), b.word(l, "up", "down") == "down"
	}),
	"dependency_location": of("dependency_name", dependency, func(b *builder, d *v1.PackageDependency, l line) {
		if w := b.word(l, "same_node", "different_node", "any_node", "all_nodes"); w != "same_node" {
			d.Location = w
		}
	}),
	"weight_name": func(b *builder, l line) { b.weight = l },
	"weight_value": func(b *builder, l line) {
		if b.after(l, b.weight.value != "", "weight_name") {
			b.shares[b.weight.value] = b.thousandths(l)
		}
	},
	"monitored_subnet": (*builder).monitor,
	"subnet":           (*builder).monitor,
	"monitored_subnet_access": of("monitored_subnet",
		func(p *v1.Package) *v1.PackageSubnet { return last(p.MonitoredSubnets) },
		func(b *builder, s *v1.PackageSubnet, l line) { s.Partial = b.word(l, "full", "partial") == "partial" }),
	"ip_subnet":      func(b *builder, l line) { b.ipSubnet = l },
	"ip_subnet_node": func(b *builder, l line) { b.report(l, crossSubnet) },
	"ip_address":     (*builder).address,
	"service_name": func(b *builder, l line) {
		b.From(b.path.Object("service", l.value), l.at)
		b.p.Services = append(b.p.Services, &v1.PackageService{Name: l.value})
	},
	"service_cmd":     of("service_name", service, (*builder).command),
	"service_restart": of("service_name", service, (*builder).restart),
	"service_fail_fast_enabled": of("service_name", service,
		func(b *builder, s *v1.PackageService, l line) { s.FailFastEnabled = b.yes(l) }),
	"service_halt_timeout": of("service_name", service,
		func(b *builder, s *v1.PackageService, l line) { s.HaltTimeout = b.timeout(l, false) }),
	"generic_resource_name": func(b *builder, l line) {
		b.From(b.path.Object("genericResource", l.value), l.at)
		b.p.GenericResources = append(b.p.GenericResources, &v1.PackageGenericResource{Name: l.value})
		b.report(l, genericResource)
	},
	"generic_resource_evaluation_type": of("generic_resource_name", generic,
		func(b *builder, g *v1.PackageGenericResource, l line) {
			g.BeforeStart = b.word(l, "during_package_start", "before_package_start") == "before_package_start"
		}),
	"generic_resource_up_criteria": of("generic_resource_name", generic,
		func(_ *builder, g *v1.PackageGenericResource, l line) { g.UpCriteria = l.value }),
	"resource_name":            func(b *builder, l line) { b.report(l, ems) },
	"vg":                       func(b *builder, l line) { b.volumeGroups = append(b.volumeGroups, l) },
	"vgchange_cmd":             func(b *builder, l line) { b.vgchange = l },
	"deactivation_retry_count": func(b *builder, l line) { b.deactivations = l },
	"operation_sequence":       (*builder).step,
	"vxvm_dg": func(b *builder, l line) {
		b.p.Vg = append(b.p.Vg, l.value)
		b.report(l, foreign.DiskGroup)
	},
	"cvm_dg":        func(b *builder, l line) { b.report(l, sharedGroup) },
	"storage_group": func(b *builder, l line) { b.report(l, sharedGroup) },
	"fs_name": func(b *builder, l line) {
		if volume, ok := strings.CutPrefix(l.value, "/dev/vx/dsk/"); ok {
			l.value = "/dev/holdfast/" + volume
		}
		b.From(b.path.Object("mount", l.value), l.at)
		b.p.Mounts = append(b.p.Mounts, &v1.PackageMount{Name: l.value})
	},
	"fs_server": of("fs_name", mount, func(_ *builder, m *v1.PackageMount, l line) { m.Server = l.value }),
	"fs_directory": of("fs_name", mount, func(_ *builder, m *v1.PackageMount, l line) {
		m.Directory = path.Clean(l.value)
	}),
	"fs_type": of("fs_name", mount, func(b *builder, m *v1.PackageMount, l line) {
		if m.Type = strings.ToLower(l.value); m.Type == "vxfs" || m.Type == "hfs" {
			m.Type = "xfs"
			b.report(l, foreign.OtherFileSystem)
		}
	}),
	"fs_mount_opt": of("fs_name", mount, (*builder).mountOptions),
	"fs_fsck_opt": of("fs_name", mount, func(b *builder, m *v1.PackageMount, l line) {
		if m.FsckOpt = l.value; !slices.ContainsFunc(strings.Fields(l.value), answers.MatchString) {
			m.FsckOpt += " -y" // nobody is there to answer
			b.report(l, fsckRepairs)
		}
	}),
	"fs_mount_retry_count":  func(b *builder, l line) { b.mountRetries = new(uint32(b.number(l, 1000))) },
	"fs_umount_retry_count": func(b *builder, l line) { b.umountRetries = new(uint32(b.number(l, 1000))) },
	"external_pre_script": func(b *builder, l line) {
		b.From(b.path.Field("externalPreScript").Index(len(b.p.ExternalPreScript)), l.at)
		b.p.ExternalPreScript = append(b.p.ExternalPreScript, b.script(l))
	},
	"external_script": func(b *builder, l line) {
		b.From(b.path.Field("externalScript").Index(len(b.p.ExternalScript)), l.at)
		b.p.ExternalScript = append(b.p.ExternalScript, b.script(l))
	},
}

func namesToolkit(l line) bool { return l.key == "module_name" && !strings.HasPrefix(l.value, "sg/") }

var answers = regexp.MustCompile(`^-[ynpa]$`)

func dependency(p *v1.Package) *v1.PackageDependency   { return last(p.Dependencies) }
func service(p *v1.Package) *v1.PackageService         { return last(p.Services) }
func generic(p *v1.Package) *v1.PackageGenericResource { return last(p.GenericResources) }
func mount(p *v1.Package) *v1.PackageMount             { return last(p.Mounts) }

// of makes a keyword that belongs to the entry that the last line with keyword first has begun.
func of[T any](first string, entry func(*v1.Package) *T, set func(*builder, *T, line)) func(*builder, line) {
	return func(b *builder, l line) {
		if e := entry(b.p); b.after(l, e != nil, first) {
			set(b, e, l)
		}
	}
}

func (im *importer) pkg(lines []line, names map[string]source.Pos) {
	named := lines[slices.IndexFunc(lines, func(l line) bool { return l.key == "package_name" })]
	if first, twice := names[named.value]; twice {
		im.Errors.Add(named.at, fmt.Sprintf("package %s is defined twice, first at %s", named.value, first),
			"name only the current file, from cmgetconf")
		return
	}
	names[named.value] = named.at
	b := &builder{importer: im, p: &v1.Package{Name: named.value}, at: named.at, object: "package " + named.value,
		path: packages.Path(named.value), shares: map[string]int64{}}
	im.From(b.path, named.at)
	before := len(im.Errors)
	b.read(lines)
	if b.runScript.value != "" {
		b.legacy()
	} else if b.haltScript.value != "" {
		b.report(b.haltScript, lostCommand)
	}
	b.finish()
	damaged := func(f protoyaml.Fault) bool {
		return f.File == named.at.File && f.Line >= lines[0].at.Line && f.Line <= lines[len(lines)-1].at.Line+1
	}
	if len(im.Errors) > before || slices.ContainsFunc(im.Errors, damaged) {
		im.Broken(b.path)
	}
	g := packages.Wrap(b.p)
	im.Config.Groups = append(im.Config.Groups, g)
	if !im.hasCluster {
		im.Optional(b.path.Field("weights"), func(string) {
			g.Package.Weights, g.Package.WeightsThousandths = nil, nil
			b.report(b.weight, noCapacity)
		})
	}
}

func (b *builder) read(lines []line) {
	for _, l := range lines {
		name, variable := strings.CutPrefix(l.key, "pev_")
		switch do := keywords[l.key]; {
		case variable:
			if b.p.Pev == nil {
				b.p.Pev = map[string]string{}
			}
			b.p.Pev[name] = l.value
		case l.value == "" && do != nil: // templates have them so
		case do != nil:
			do(b, l)
		case strings.Contains(l.key, "/") && keyword.MatchString(l.key):
			if !slices.ContainsFunc(lines, namesToolkit) { // else that has the finding
				b.report(l, toolkit)
			}
		default:
			b.unknown(b.object, l, foreign.Keys(keywords), packageTopics)
		}
	}
}

func (b *builder) report(l line, t foreign.Topic) {
	b.Report.Add(cmp.Or(l.at, b.at), b.object, strings.TrimSpace(l.String()), t)
	if t.Severity == foreign.Severe {
		b.Hold(b.p.Name, "it lacks what "+cmp.Or(l.written, "its control script")+" gave it")
	}
}

func (b *builder) finish() {
	p := b.p
	if slices.Equal(p.NodeName, []string{"*"}) {
		// There it means the order of the cluster's file, here that of the names.
		if p.NodeName = nil; b.hasCluster && !slices.IsSorted(b.NodeNames()) {
			p.NodeName = b.NodeNames()
		}
	}
	for i, l := range b.monitored {
		if subnet, ok := b.subnet(b.object, l, netip.Addr{}); ok {
			p.MonitoredSubnets[i].Subnet = subnet.String()
		}
	}
	for _, m := range p.Mounts {
		if m.MountRetryCount = *cmp.Or(b.mountRetries, new(uint32)); b.umountRetries != nil && *b.umountRetries > 5 {
			m.UmountRetryCount = b.umountRetries // Holdfast's five tries are the least that it needs to end users
		}
		if m.Type == "" && m.Server != "" {
			m.Type = "nfs"
		} else if m.Type == "" {
			m.Type = "ext4"
			b.report(line{written: "fs_name", value: m.Name}, noType)
		}
	}
	p.Services = slices.DeleteFunc(p.Services, func(s *v1.PackageService) bool {
		own := ownMonitor.MatchString(s.Cmd)
		if own {
			b.report(line{written: "service_name", value: s.Name}, volumeMonitor)
		}
		return own
	})
	b.weigh()
	b.activate()
	b.keepFencing()
}

// keepFencing lets a package with programs wait for proof, since Serviceguard reset a lost node (I5).
func (b *builder) keepFencing() {
	p := b.p
	failsOver := p.Type == v1.PackageType_PACKAGE_TYPE_UNSPECIFIED && len(p.NodeName) != 1
	programs := len(p.Services) + len(p.ExternalScript) + len(p.ExternalPreScript)
	if failsOver && programs > 0 && !b.NoOldCluster {
		p.Takeover = v1.Takeover_TAKEOVER_STORAGE
	}
}

var ownMonitor = regexp.MustCompile(`\b(cmresserviced|cmvolmond|cmvxserviced)\b`)

// weigh gives the package its weights, and the cluster's defaults for the others.
func (b *builder) weigh() {
	if b.p.Type == v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE {
		return
	}
	for name, value := range b.weights {
		if _, own := b.shares[name]; !own && (value != 0 || name == "package_limit") {
			b.shares[name] = value
		}
	}
	b.p.Weights, b.p.WeightsThousandths = map[string]int64{}, map[string]uint32{}
	for name, value := range b.shares {
		if b.p.Weights[name] = value / 1000; value%1000 != 0 {
			b.p.WeightsThousandths[name] = uint32(value % 1000)
		}
	}
}

func (b *builder) autoRun(l line) {
	if !b.yes(l) {
		b.p.AutoRun = new(false)
	}
}

// timeout reads seconds. No limit is nil, and so is 0 where it has no meaning of its own.
func (b *builder) timeout(l line, zero bool) *durationpb.Duration {
	if strings.EqualFold(l.value, "no_timeout") {
		return nil
	}
	if n := b.number(l, longestTimeout); n > 0 || zero {
		return durationpb.New(time.Duration(n) * time.Second)
	}
	return nil
}

func (b *builder) monitor(l line) {
	b.monitored = append(b.monitored, l)
	b.p.MonitoredSubnets = append(b.p.MonitoredSubnets, &v1.PackageSubnet{})
}

func (b *builder) address(l line) {
	addr, err := netip.ParseAddr(l.value)
	if err != nil {
		b.Errors.Add(l.at, source.Clip(l.value)+" is no IP address", "")
	} else if b.after(l, b.ipSubnet.value != "", "ip_subnet") {
		if subnet, ok := b.subnet(b.object, b.ipSubnet, addr); ok {
			b.From(b.path.Field("ipAddress").Index(len(b.p.IpAddress)), l.at)
			b.p.IpAddress = append(b.p.IpAddress, netip.PrefixFrom(addr, subnet.Bits()).String())
		}
	}
}

// places are the variables of cmcluster.conf, with their values on Red Hat.
var places = map[string]string{"SGROOT": "/usr/local/cmcluster", "SGCONF": "/usr/local/cmcluster/conf",
	"SGSBIN": "/usr/local/cmcluster/bin", "SGLBIN": "/usr/local/cmcluster/bin", "SGRUN": "/usr/local/cmcluster/run"}

var place = regexp.MustCompile(`\$(SG[A-Z]+)\b|\$\{(SG[A-Z]+)\}`)

// expand replaces the product's variables in a path or command.
func (b *builder) expand(l line) string {
	return place.ReplaceAllStringFunc(l.value, func(variable string) string {
		name := strings.Trim(variable, "${}")
		if places[name] == "" {
			return variable
		}
		b.report(l, installation.With(name, places[name]))
		return places[name]
	})
}

func (b *builder) script(l line) string {
	file := b.expand(l)
	if text, err := b.File(file); err != nil || usesProduct.Match(text) {
		b.report(l, externalScript)
	}
	return file
}

var usesProduct = regexp.MustCompile(`(?m)^[^#\n]*(SG_UTILS|sg_source_pkg_env|sg_log|cmcluster\.conf|cmgetpkgenv)`)

func (b *builder) command(s *v1.PackageService, l line) {
	b.From(b.path.Object("service", s.Name).Field("cmd"), l.at)
	command := b.expand(l)
	s.Cmd = foreign.Command(command)
	if !ownMonitor.MatchString(command) && (strings.ContainsAny(command, "$`") || !path.IsAbs(command)) {
		b.report(l, runTimeValue)
	}
}

func (b *builder) restart(s *v1.PackageService, l line) {
	switch {
	case strings.EqualFold(l.value, "none"):
	case strings.EqualFold(l.value, "unlimited"), l.value == "-R":
		s.Restart = -1
	default:
		l.value = strings.TrimSpace(strings.TrimPrefix(l.value, "-r"))
		s.Restart = int32(b.number(l, 100_000))
	}
}

// mountOptions takes the options out of what was given to mount: "-o rw -o noatime".
func (b *builder) mountOptions(m *v1.PackageMount, l line) {
	var options []string
	for word := range strings.FieldsSeq(l.value) {
		switch word = strings.TrimPrefix(word, "-o"); {
		case word == "-r":
			options = append(options, "ro")
		case strings.HasPrefix(word, "-"):
			b.report(l, mountFlag)
		case word != "":
			options = append(options, word)
		}
	}
	kept, lost := foreign.WithoutVxFS(strings.Join(options, ","))
	if m.MountOpt = kept; lost != "" {
		b.report(line{at: l.at, written: l.written, value: lost}, foreign.VxFSOptions(lost))
	}
}
