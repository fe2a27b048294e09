package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Do implements [sim.Tenant].
func (w *world) Do(line string) (err error) {
	fault, duration, lasts := strings.Cut(line, " for ")
	verb, node, _ := strings.Cut(fault, " ")
	h := w.host(node)
	if h == nil || !w.m.Up(h.i) {
		return fmt.Errorf("%s: which node? Or it is down", line)
	}
	var length time.Duration
	if lasts {
		if length, err = time.ParseDuration(duration); err != nil {
			return err
		}
	}
	switch verb {
	case "volume-iod":
		h.killIod(false)
		w.m.On(h.i, length+w.latency(), h.start)
	case "volume-vold":
		if h.killVold(); h.iod != nil {
			h.iod.in(func() { h.iod.path.Died(asker) })
		}
		h.away++
		w.m.After(length, func() { h.away--; w.m.On(h.i, 0, h.start) })
	case "volume-stall":
		if h.vold != nil {
			h.vold.stalledUntil = w.time() + length
		}
	case "volume-reset":
		if h.iod != nil {
			for _, e := range h.iod.ends {
				e.reset()
			}
		}
	case "volume-views":
		old := w.m.State(h.i)
		w.m.After(length, func() { h.behind = old; w.Heard(h.i) })
		w.m.After(length+200*time.Millisecond, func() { h.behind = nil; w.Heard(h.i) })
	case "volume-agent":
		return h.ask((*vold).online)
	case "volume-master":
		return h.ask(func(v *vold) { v.handOver(h) })
	case "volume-give":
		return cmp.Or(w.server, h).ask(func(v *vold) { v.handOver(h) })
	case "volume-relayout":
		return h.ask((*vold).relayout)
	case "volume-reverse":
		return h.ask((*vold).reverse)
	case "volume-evacuate":
		return h.ask((*vold).evacuate)
	case "volume-tiers":
		return h.ask((*vold).changeTiers)
	case "volume-scrub":
		return h.ask(func(v *vold) { _, _ = v.command(&v1.ScrubVolumeRequest{Volume: volumeName}) })
	default:
		return h.disk.do(verb, length)
	}
	return nil
}

// ask the node's vold for something.
func (h *host) ask(do func(*vold)) error {
	v := h.vold
	if v == nil {
		return errors.New("vold does not run")
	}
	v.later(0, func() { v.Go(func() { do(v) }) })
	return nil
}

func (d *drive) do(verb string, length time.Duration) error {
	if d == nil {
		return errors.New("the node has no disk")
	}
	switch verb {
	case "volume-disk":
		d.suffer(&d.failing, length)
	case "volume-refuse":
		d.suffer(&d.refusing, length)
	case "volume-hang":
		d.suffer(&d.hanging, length)
	case "volume-slow":
		d.suffer(&d.slow, length)
	case "volume-blink":
		d.pull(length)
	case "volume-late":
		d.late = length
	case "volume-old":
		d.goBack(length)
	default:
		return fmt.Errorf("no verb %q", verb)
	}
	return nil
}

// Heal implements [sim.Tenant].
func (w *world) Heal() {
	w.healed = w.m.Now()
	for _, h := range w.disks() {
		h.disk.heal()
	}
}
