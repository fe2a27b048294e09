package firewall

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/godbus/dbus/v5"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	busName    = "org.fedoraproject.FirewallD1"
	rootPath   = dbus.ObjectPath("/org/fedoraproject/FirewallD1")
	configPath = rootPath + "/config"
	// exceptionName is that of firewalld's own errors.
	exceptionName = busName + ".Exception"
	// sessionLimit ends the wait for a firewalld that hangs. It has room for one that is still starting.
	sessionLimit = time.Minute
)

// ErrNotRunning means that this machine has no running firewalld.
var ErrNotRunning = errors.New("firewalld does not run")

// Firewalld is a session with the daemon. It reads each setting once, until it changes something.
type Firewalld struct {
	// send calls a method by its full name.
	send func(path dbus.ObjectPath, method string, args ...any) *dbus.Call
	// managedZone is the zone that NetworkManager gives a card; empty: none.
	managedZone func(card string) string
	end         context.CancelFunc
	read        map[item]settings
}

// An item is a zone, a service or a policy.
type item struct {
	kind, name string
	permanent  bool
}

// settings of an item. firewalld leaves out those that are empty.
type settings map[string]dbus.Variant

// Connect begins a session, which the caller closes.
func Connect(ctx context.Context) (*Firewalld, error) {
	ctx, end := context.WithTimeout(ctx, sessionLimit)
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	runs := false
	if err == nil {
		err = conn.BusObject().CallWithContext(ctx, "org.freedesktop.DBus.NameHasOwner", 0, busName).Store(&runs)
	}
	if runs {
		send := func(path dbus.ObjectPath, method string, args ...any) *dbus.Call {
			return conn.Object(busName, path).CallWithContext(ctx, method, dbus.FlagNoAutoStart, args...)
		}
		managedZone := func(card string) string { return zoneInNetworkManager(ctx, card) }
		return &Firewalld{send: send, managedZone: managedZone, end: end, read: map[item]settings{}}, nil
	}
	end()
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) { // it needs the bus
		return nil, ErrNotRunning
	}
	return nil, fmt.Errorf("the system bus: %w", err)
}

// Close ends the session.
func (f *Firewalld) Close() { f.end() }

// call a method, and store its result unless that is nil.
func (f *Firewalld) call(path dbus.ObjectPath, method string, result any, args ...any) error {
	return store(f.send(path, busName+"."+method, args...), result)
}

func store(c *dbus.Call, result any) error {
	err := c.Err
	if err == nil && result != nil {
		err = c.Store(result)
	}
	if err != nil {
		return fmt.Errorf("firewalld: %w", err)
	}
	return nil
}

// says tells whether an error of firewalld has one of some codes. All its errors have one name on the bus, and a body
// of the form CODE or CODE: DETAILS.
func says(err error, codes ...string) bool {
	answer, ok := errors.AsType[dbus.Error](err)
	if !ok || answer.Name != exceptionName || len(answer.Body) == 0 {
		return false
	}
	body, _ := answer.Body[0].(string)
	code, _, _ := strings.Cut(body, ":")
	return slices.Contains(codes, code)
}

// methods of each kind of item get its running settings, its permanent object, and that one's settings. Two more list
// the running items that are active, and all permanent ones.
var methods = map[string]struct{ running, find, permanent, active, all string }{
	"zone": {"zone.getZoneSettings2", "config.getZoneByName", "config.zone.getSettings2",
		"zone.getActiveZones", "config.getZoneNames"},
	"policy": {"policy.getPolicySettings", "config.getPolicyByName", "config.policy.getSettings",
		"policy.getActivePolicies", "config.getPolicyNames"},
	"service": {running: "getServiceSettings2", find: "config.getServiceByName",
		permanent: "config.service.getSettings2"},
}

// settings of an item are empty if there is no such item: each configuration may have some that the other lacks.
func (f *Firewalld) settings(it item) (s settings, err error) {
	if known, ok := f.read[it]; ok {
		return known, nil
	}
	var path dbus.ObjectPath
	if m := methods[it.kind]; !it.permanent {
		err = f.call(rootPath, m.running, &s, it.name)
	} else if err = f.call(configPath, m.find, &path, it.name); err == nil {
		err = f.call(path, m.permanent, &s)
	}
	if err != nil && !says(err, "INVALID_ZONE", "INVALID_SERVICE", "INVALID_POLICY") {
		return nil, err
	}
	f.read[it] = s
	return s, nil
}

// names of the zones or the policies, sorted. Of the running ones, only those that get packets are named.
func (f *Firewalld) names(kind string, permanent bool) (names []string, err error) {
	if permanent {
		err = f.call(configPath, methods[kind].all, &names)
		return slices.Sorted(slices.Values(names)), err
	}
	var active map[string]map[string][]string
	err = f.call(rootPath, methods[kind].active, &active)
	return slices.Sorted(maps.Keys(active)), err
}

func (s settings) list(key string) []string {
	list, _ := s[key].Value().([]string)
	return list
}

func (s settings) number(key string) int {
	n, _ := s[key].Value().(int32)
	return int(n)
}

// tuples returns the first two members of each: ports, and their protocol.
func (s settings) tuples(key string) (all [][2]string) {
	tuples, _ := s[key].Value().([][]any)
	for _, tuple := range tuples {
		if len(tuple) >= 2 {
			all = append(all, [2]string{fmt.Sprint(tuple[0]), fmt.Sprint(tuple[1])})
		}
	}
	return all
}

// ports has those that are listed, and all of each protocol that is.
func (s settings) ports() (all []Ports) {
	for _, pair := range s.tuples("ports") {
		all = append(all, rangeOf(pair[0], pair[1]))
	}
	for _, protocol := range s.list("protocols") {
		all = append(all, allPorts(protocol))
	}
	return all
}

// change calls a method of a zone, in one of the two configurations (F1).
func (f *Firewalld) change(zone string, permanent bool, method string, args ...any) error {
	clear(f.read)
	if permanent {
		var path dbus.ObjectPath
		if err := f.call(configPath, methods["zone"].find, &path, zone); err != nil {
			return err
		}
		return f.call(path, "config.zone."+method, nil, args...)
	}
	args = append([]any{zone}, args...)
	if strings.HasPrefix(method, "add") {
		args = append(args, int32(0)) // no time-out
	}
	return f.call(rootPath, "zone."+method, nil, args...)
}

func (f *Firewalld) add(zone string, permanent bool, method string, args ...any) error {
	if err := f.change(zone, permanent, method, args...); !says(err, "ALREADY_ENABLED") {
		return err
	}
	return nil
}

// AddPorts opens the ports of a gap for everybody in its zone, and keeps no record of that.
func (f *Firewalld) AddPorts(g Gap) error {
	return f.add(g.Zone, g.Permanent, "addPort", g.opening.ports.numbers(), g.opening.ports.Protocol)
}

func (f *Firewalld) addRule(r *v1.FirewallRule) error {
	return f.add(r.GetZone(), r.GetPermanent(), "addRichRule", r.GetText())
}

func (f *Firewalld) removeRule(r *v1.FirewallRule) error {
	err := f.change(r.GetZone(), r.GetPermanent(), "removeRichRule", r.GetText())
	if says(err, "NOT_ENABLED", "INVALID_ZONE") {
		return nil
	}
	return err
}
