package storage

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var iscsiSessionSetting = host.Setting{
	Name: "ISCSISession", Description: "A session with an iSCSI target, through open-iscsi. It is online once the " +
		"target's disks are there.",
	Notes: "The node must run iscsid. The agent keeps a record that open-iscsi has of the target, so set CHAP there; " +
		"set its `node.startup` to `manual`. While the kernel tries to restore a broken connection, the resource is " +
		"online with a confidence of 50%. It fails when the kernel gives up, after `replacement_timeout`.",
	Attributes: []*v1.Attribute{
		{Name: "Portal", Kind: attr.Text, Required: true,
			Description: "Address of the target; port 3260 if it has none."},
		{Name: "IQN", Kind: attr.Text, Required: true, Description: "Name of the target."},
	},
	Tools: []string{"iscsiadm"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		r.Matches("IQN", iscsiName, anISCSIName)
		r.Must("Portal", attr.IsEndpoint(r.Attributes["Portal"]), attr.AnEndpoint)
	}),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		session := iscsiSession(r.Attributes)
		switch state := kernelValue(session + "/state"); {
		case session == "":
			return host.IsDown("there is no session with %s", r.Attributes["IQN"])
		case state == "FAILED":
			return host.IsImpaired("the connection to %s is broken, and is being restored", r.Attributes["Portal"])
		case state != "LOGGED_IN":
			return host.IsFailing("the connection to %s is lost", r.Attributes["Portal"])
		}
		return host.IsUp()
	},
	Up: loginISCSI,
	Down: func(ctx context.Context, r host.Subject) error {
		session := iscsiSession(r.Attributes)
		if session == "" {
			return nil
		}
		id := strings.TrimPrefix(filepath.Base(session), "session")
		return r.Do(ctx, "iscsiadm", "--mode", "session", "--sid", id, "--logout")
	},
}

// iscsiSession returns the directory of the session in sysfs; empty: there is none.
func iscsiSession(a map[string]string) string {
	host, port, _ := net.SplitHostPort(attr.WithPort(a["Portal"], "3260"))
	sessions, _ := filepath.Glob("/sys/class/iscsi_session/session*")
	for _, s := range sessions {
		c := "/sys/class/iscsi_connection/connection" + strings.TrimPrefix(filepath.Base(s), "session") + ":0/"
		if kernelValue(s+"/targetname") == a["IQN"] && strings.EqualFold(kernelValue(c+"persistent_address"), host) &&
			kernelValue(c+"persistent_port") == port {
			return s
		}
	}
	return ""
}

func loginISCSI(ctx context.Context, r host.Subject) error {
	node := func(args ...string) error {
		return r.Do(ctx, "iscsiadm", append([]string{"--mode", "node", "--targetname", r.Attributes["IQN"], "--portal",
			attr.WithPort(r.Attributes["Portal"], "3260")}, args...)...)
	}
	if iscsiSession(r.Attributes) == "" {
		if node() != nil { // there is no record of it
			if err := node("--op", "new"); err != nil {
				return err
			}
			if err := node("--op", "update", "--name", "node.startup", "--value", "manual"); err != nil {
				return err
			}
		}
		if err := node("--login"); err != nil {
			return err
		}
	}
	err := host.Persist(ctx, func(context.Context) error {
		if disks, _ := filepath.Glob(iscsiSession(r.Attributes) + "/device/target*/*/block/*/dev"); len(disks) == 0 {
			return fmt.Errorf("%s shows this node no disk", r.Attributes["IQN"])
		}
		return nil
	})
	if _, absent := host.Installed("udevadm"); err == nil && absent == nil {
		_ = r.Do(ctx, "udevadm", "settle", "--timeout=30") // for the names in /dev/disk; what needs them will tell
	}
	return err
}
