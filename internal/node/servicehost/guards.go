package servicehost

// The machine's guards: its firewall, and AppArmor.

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/apparmor"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
)

func (s survey) guards(ctx context.Context, ledger firewall.Ledger) {
	var err error
	if len(s.q.GetOpenings()) > 0 {
		if s.Firewall, err = ledger.Survey(ctx, s.q.GetService(), s.q.GetOpenings()); err != nil {
			s.problem("its firewall can't be checked: %v", err)
		}
	}
	if len(s.q.GetAppArmorProfiles()) > 0 {
		for _, p := range apparmor.Machine.Profiles(s.q.GetAppArmorProfiles()) {
			s.AppArmorProfiles = append(s.AppArmorProfiles, p.File)
		}
	}
	if s.q.GetAllowed() {
		if s.Opened, err = ledger.Opened(s.q.GetService()); err != nil {
			s.problem("%v", err)
		}
		s.AppArmorFiles = apparmor.Machine.FilesOf(s.q.GetService())
	}
}

// connectLimit has room for a SYN that is repeated.
const connectLimit = 3 * time.Second

// connect tries all endpoints at once, and sends nothing.
func (s survey) connect(ctx context.Context) {
	var trying sync.WaitGroup
	for _, endpoint := range s.q.GetConnect() {
		result := &v1.SurveyedConnection{}
		s.Connections = append(s.Connections, result)
		trying.Go(func() {
			if err := knock(ctx, endpoint); err != nil {
				result.Failure, result.Refused = oneLine(err.Error()), errors.Is(err, unix.ECONNREFUSED)
			}
		})
	}
	trying.Wait()
}

func knock(ctx context.Context, endpoint string) error {
	if _, err := netip.ParseAddrPort(endpoint); err != nil {
		return err
	}
	c, err := (&net.Dialer{Timeout: connectLimit}).DialContext(ctx, "tcp", endpoint)
	if err == nil {
		return c.Close()
	}
	if cause, ok := errors.AsType[unix.Errno](err); ok {
		return cause
	}
	return errors.New("no answer")
}

// permit also changes profiles that only complain: once they are enforced, no failover has to wait for that.
func (h Host) permit(ctx context.Context, service string, q *v1.WorkRequest_Permit) error {
	grants := []apparmor.Grant{{Path: host.LogPrefix(h.LogDir, service), Access: apparmor.Log}}
	for _, path := range q.GetPaths() {
		grants = append(grants, apparmor.Grant{Path: path, Access: apparmor.ReadWrite})
	}
	return apparmor.Machine.Permit(ctx, service, apparmor.Machine.Profiles(q.GetProfiles()), grants)
}

func (h Host) revoke(ctx context.Context, service string) error {
	return errors.Join(h.Firewall.Close(ctx, service), apparmor.Machine.Revoke(ctx, service))
}
