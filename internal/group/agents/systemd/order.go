package systemd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// At a shutdown systemd queues a stop job for each unit. A unit of the cluster must keep running until the cluster has
// stopped what needs it, so its job is ordered after that of the cluster's own unit. That job in turn waits for the
// cluster to stop the unit. stopjobs.go resolves that.

// ownService is the name of the service in which this process runs; empty: it runs in none.
func (b *systemBus) ownService(ctx context.Context) string {
	if known := b.own.Load(); known != nil {
		return *known
	}
	var path dbus.ObjectPath
	if b.manager(ctx, "GetUnitByPID", uint32(os.Getpid())).Store(&path) != nil {
		return ""
	}
	properties, err := b.properties(ctx, path, systemdUnit)
	if err != nil {
		return ""
	}
	name := word(properties, "Id")
	if filepath.Ext(name) != ".service" {
		name = ""
	}
	b.own.Store(&name)
	return name
}

// outliveCluster orders the unit before the cluster's own, so that systemd stops it after that one.
func (u unit) outliveCluster(ctx context.Context, s unitState) error {
	b := buses.Of(u.h)
	own := b.ownService(ctx)
	ordered := own == u.name || slices.Contains(s.related("Before"), own)
	if own == "" || ordered || word(s.unit, "LoadState") != "loaded" {
		return nil
	}
	b.ordering.Lock()
	defer b.ordering.Unlock()
	// systemd breaks a cycle by dropping one of its jobs, which may be the stop of the cluster.
	later, err := u.startsAfter(ctx, own)
	if err != nil {
		return err
	}
	if later {
		return fmt.Errorf("it is ordered after %s, perhaps through a target; remove that After= from it", own)
	}
	dir := filepath.Join("/run/systemd/system", u.name+".d")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	text := "# Written by Holdfast, which stops this unit itself at a shutdown.\n[Unit]\nBefore=" + own + "\n"
	file := filepath.Join(dir, "50-holdfast.conf")
	if old, _ := os.ReadFile(file); string(old) == text && b.loaded[u.name] {
		return fmt.Errorf("systemd ignores %s", file) // another reload would only cause another monitor
	}
	if err := atomicfile.WriteVolatile(file, []byte(text), 0o644); err != nil {
		return err
	}
	if err := b.manager(ctx, "Reload").Err; err != nil {
		return u.wrong(err)
	}
	b.loaded[u.name] = true
	return nil
}

// OrderMount does the same for the unit that systemd makes of a line in /etc/fstab. With nofail that has no order, and
// a shutdown would unmount it under its services. No monitor waits for this.
func OrderMount(h *host.Host, point string) {
	if host.Missing("/run/systemd/system") {
		return
	}
	h.Go(func() {
		ctx, cancel := context.WithTimeout(h.Context(), 2*connectTime)
		defer cancel()
		u := unit{h: h, name: mountUnitName(point)}
		s, err := u.lookUp(ctx)
		ordered := slices.Contains(s.related("Before"), "local-fs.target")
		if err != nil || ordered || word(s.unit, "FragmentPath") == "" {
			return
		}
		if err := u.outliveCluster(ctx, s); err != nil && ctx.Err() == nil {
			h.Log.Warn("at a shutdown, systemd may unmount a file system before the cluster does",
				"mountpoint", point, "error", err)
		}
	})
}

// mountUnitName escapes a mount point as systemd.unit(5) says.
func mountUnitName(point string) string {
	var name strings.Builder
	for i, c := range []byte(strings.Trim(filepath.Clean(point), "/")) {
		letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		switch {
		case c == '/':
			name.WriteByte('-')
		case letter, c == ':', c == '_', c == '.' && i > 0:
			name.WriteByte(c)
		default:
			fmt.Fprintf(&name, `\x%02x`, c)
		}
	}
	return name.String() + ".mount"
}

// startsAfter says whether the unit is ordered after another one, directly or not.
func (u unit) startsAfter(ctx context.Context, first string) (bool, error) {
	later := []string{first}
	for i := 0; i < len(later); i++ {
		next := unit{h: u.h, name: later[i]}
		path, err := next.load(ctx)
		if err != nil {
			return false, err
		}
		properties, err := buses.Of(u.h).properties(ctx, path, systemdUnit)
		if err != nil {
			return false, next.wrong(err)
		}
		for _, name := range (unitState{unit: properties}).related("Before") {
			if !slices.Contains(later, name) {
				later = append(later, name)
			}
		}
	}
	return slices.Contains(later, u.name), nil
}
