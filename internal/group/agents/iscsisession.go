package agents

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var iscsiSessionSetting = setting{
	name: "ISCSISession", description: "A session with an iSCSI target, through open-iscsi. It is online once the " +
		"target's disks are there.",
	notes: "The node must run iscsid. The agent keeps a record that open-iscsi has of the target, so set CHAP there; " +
		"set its `node.startup` to `manual`. While the kernel tries to restore a broken connection, the resource is " +
		"online with a confidence of 50%. It fails when the kernel gives up, after `replacement_timeout`.",
	attributes: []*v1.Attribute{
		{Name: "Portal", Kind: text, Required: required,
			Description: "Address of the target; port 3260 if it has none."},
		{Name: "IQN", Kind: text, Required: required, Description: "Name of the target."},
	},
	tools: []string{"iscsiadm"},
	check: checkBy(func(r *rules) {
		r.matches("IQN", iscsiName, anISCSIName)
		r.must("Portal", isEndpoint(r.a["Portal"]), anEndpoint)
	}),
	look: func(_ context.Context, r subject) (agent.Result, error) {
		session := iscsiSession(r.a)
		switch state := kernelValue(session + "/state"); {
		case session == "":
			return isDown("there is no session with %s", r.a["IQN"])
		case state == "FAILED":
			return isImpaired("the connection to %s is broken, and is being restored", r.a["Portal"])
		case state != "LOGGED_IN":
			return isFailing("the connection to %s is lost", r.a["Portal"])
		}
		return isUp()
	},
	up: loginISCSI,
	down: func(ctx context.Context, r subject) error {
		session := iscsiSession(r.a)
		if session == "" {
			return nil
		}
		id := strings.TrimPrefix(filepath.Base(session), "session")
		return r.do(ctx, "iscsiadm", "--mode", "session", "--sid", id, "--logout")
	},
}

// iscsiSession returns the directory of the session in sysfs; empty: there is none.
func iscsiSession(a map[string]string) string {
	host, port, _ := net.SplitHostPort(withPort(a["Portal"], "3260"))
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

func loginISCSI(ctx context.Context, r subject) error {
	node := func(args ...string) error {
		return r.do(ctx, "iscsiadm", append([]string{"--mode", "node", "--targetname", r.a["IQN"], "--portal",
			withPort(r.a["Portal"], "3260")}, args...)...)
	}
	if iscsiSession(r.a) == "" {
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
	err := persist(ctx, func(context.Context) error {
		if disks, _ := filepath.Glob(iscsiSession(r.a) + "/device/target*/*/block/*/dev"); len(disks) == 0 {
			return fmt.Errorf("%s shows this node no disk", r.a["IQN"])
		}
		return nil
	})
	if _, absent := installed("udevadm"); err == nil && absent == nil {
		_ = r.do(ctx, "udevadm", "settle", "--timeout=30") // for the names in /dev/disk; what needs them will tell
	}
	return err
}
