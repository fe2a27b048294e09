package external

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	needsCIB       = "it reads Pacemaker's CIB, which Holdfast lacks"
	needsScheduler = "it asks Pacemaker's scheduler, which Holdfast lacks"
)

// ocfUnsupported are known agents that need more than notifications, node attributes and promotion. They are
// named by the agent alone, since distributions choose different providers.
var ocfUnsupported = map[string]string{
	"rabbitmq-cluster":  "it finds its peers in Pacemaker's CIB, which Holdfast lacks, so each node would run alone",
	"podman-etcd":       needsCIB,
	"SAPHana":           needsCIB,
	"SAPHanaController": needsCIB,
	"SAPHanaTopology":   needsCIB,
	"drbd":              "it fences its peer by constraints in Pacemaker's CIB, which Holdfast lacks",
	"azure-events":      needsScheduler,
	"azure-events-az":   needsScheduler,
}

// WhyUnsupported says that of a known agent, wherever it is installed; empty: nothing is known against it.
func WhyUnsupported(agent string) string { return ocfUnsupported[agent] }

// lackingTool finds a call, in a shell or in Python, of a tool of Pacemaker that Holdfast does not answer. The option
// tells a call from a mention in a description.
var lackingTool = regexp.MustCompile(
	`\b(cibadmin|crmadmin|crm_failcount|crm_shadow|crm_simulate|crm_standby|crm_ticket|stonith_admin)["']?,?\s+["']?-`)

// UnsupportedOCF says why the agent of a type can't work here; empty if nothing is known against it. It is a warning
// and no fault: the agent may need what is lacking only in a mode that is not used.
func UnsupportedOCF(t *v1.ResourceType) string {
	return unsupportedOCF(host.DefaultOCFRoot, t.GetOcf())
}

func unsupportedOCF(root string, def *v1.OcfAgent) string {
	provider, program := def.GetProvider(), def.GetAgent()
	if !plainFile(provider) || !plainFile(program) {
		return ""
	}
	why := ocfUnsupported[program]
	if ServesOnlyPromoted(program) && !def.GetPromoteAll() {
		why = "it serves only while all copies are promoted, so write promoteAll: true under ocf"
	}
	if why == "" {
		tools := lackingTools(filepath.Join(root, "resource.d", provider, program))
		if len(tools) == 0 {
			return ""
		}
		why = fmt.Sprintf("it calls Pacemaker's %s, which Holdfast lacks", strings.Join(tools, " and "))
	}
	return fmt.Sprintf("the agent %s:%s is not supported: %s", provider, program, why)
}

// lackingTools of an agent, as far as this machine has its text.
func lackingTools(file string) (tools []string) {
	const most = 1 << 20
	if host.Executable(file) != nil {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, most))
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if m := lackingTool.FindStringSubmatch(line); m != nil && !slices.Contains(tools, m[1]) {
			tools = append(tools, m[1])
		}
	}
	return tools
}
