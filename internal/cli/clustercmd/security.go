package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func securityCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "security", Short: "Show certificates, keys, rotations under way and the protocol version",
		Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Security, &v1.SecurityRequest{})
			if err != nil {
				return err
			}
			return a.Show("security/1", m, func(w io.Writer) { writeSecurity(w, m) })
		}),
	})
}

func writeSecurity(w io.Writer, m *v1.SecurityResponse) {
	kit.Heading(w, m.GetSource())
	how := func(r *v1.RotationInfo) string {
		text := fmt.Sprintf("generation %d", r.GetGeneration())
		if r.GetProgress() != "" {
			text += "; " + r.GetProgress()
		}
		return text
	}
	lineage := m.GetLineage()
	if lineage == "" {
		lineage = "first"
	}
	pairs := [][2]string{
		{"Protocol", fmt.Sprintf("version %d", m.GetProtocol())}, {"Lineage", lineage},
		{"Heartbeat key", how(m.GetHeartbeatKey())}, {"Authority", how(m.GetAuthority())},
		{"Fingerprint", m.GetAuthorityFingerprint()}, {"Authority ends", day(m.GetAuthorityEndsMs())},
	}
	if keyless := nodesWhere(m, (*v1.NodeSecurity).GetKeyless); keyless != "" {
		pairs = append(pairs, [2]string{"Without ca.key", keyless})
	}
	if m.GetSiteKey() != nil {
		pairs = append(pairs, [2]string{"Site key", how(m.GetSiteKey())})
	}
	kit.Pairs(w, pairs...)
	rows := [][]string{{"NODE", "VERSION", "PROTOCOL", "KEY", "AUTHORITY", "CERTIFICATE ENDS"}}
	for _, n := range m.GetNodes() {
		if n.GetProtocolMax() == 0 {
			rows = append(rows, []string{n.GetNode(), "never seen", "", "", "", ""})
			continue
		}
		rows = append(rows,
			[]string{n.GetNode(), n.GetVersion(), fmt.Sprintf("%d to %d", n.GetProtocolMin(), n.GetProtocolMax()),
				fmt.Sprint(n.GetHeartbeatKey()), fmt.Sprint(n.GetAuthority()), day(n.GetCertificateEndsMs())})
	}
	kit.Section(w, "Nodes", rows...)
	writeCredentials(w, m.GetCredentials())
}

func day(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format(time.DateOnly)
}

func writeCredentials(w io.Writer, all []*v1.Credential) {
	if len(all) == 0 {
		return // the node runs an older release
	}
	rows := [][]string{{"KIND", "NAME", "ENDS", "REPLACED BY"}}
	for _, c := range all {
		by := c.GetAdvice()
		if c.GetAutomatic() {
			by = "itself"
		}
		rows = append(rows, []string{c.GetKind(), c.GetName(), cmp.Or(day(c.GetEndsMs()), "never"), by})
	}
	kit.Section(w, "Credentials", rows...)
}

// nodesWhere lists the nodes of which something is true.
func nodesWhere(m *v1.SecurityResponse, is func(*v1.NodeSecurity) bool) string {
	var names []string
	for _, n := range m.GetNodes() {
		if is(n) {
			names = append(names, n.GetNode())
		}
	}
	return strings.Join(names, ", ")
}
