package firewall

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// otherFirewall names a firewall beside firewalld that refuses some of what comes in. Empty: none is known.
func otherFirewall(ctx context.Context) string {
	if conf, _ := os.ReadFile("/etc/ufw/ufw.conf"); ufwEnabled.Match(conf) && find("ufw") != "" {
		return "ufw"
	}
	if table := filteringTable(output(ctx, "nft", "--terse", "list", "ruleset")); table != "" {
		return "the table " + table + " of nftables"
	}
	// Without this look, the program would load the table.
	if tables, _ := os.ReadFile("/proc/net/ip_tables_names"); strings.Contains(string(tables), "filter") {
		if refusal.MatchString(output(ctx, "iptables-legacy", "--list-rules", "INPUT")) {
			return "iptables"
		}
	}
	return ""
}

var (
	ufwEnabled = regexp.MustCompile(`(?m)^ENABLED=yes`)
	nftTable   = regexp.MustCompile(`(?ms)^table (\S+ \S+) \{.*?^\}`)
	nftChain   = regexp.MustCompile(`(?ms)^\tchain (\S+) \{.*?^\t\}`)
	nftJump    = regexp.MustCompile(`\b(?:jump|goto) ([^\s,]+)`)
	refusal    = regexp.MustCompile(`(?i)\b(drop|reject)\b`)
)

// filteringTable finds a table, other than firewalld's, in which a packet for this machine can be refused.
func filteringTable(ruleset string) string {
	for _, table := range nftTable.FindAllStringSubmatch(ruleset, -1) {
		if strings.HasSuffix(table[1], " firewalld") {
			continue
		}
		chains := map[string]string{}
		var reached []string
		for _, chain := range nftChain.FindAllStringSubmatch(table[0], -1) {
			if chains[chain[1]] = chain[0]; strings.Contains(chain[0], " hook input ") {
				reached = append(reached, chain[1])
			}
		}
		for i := 0; i < len(reached); i++ {
			for _, jump := range nftJump.FindAllStringSubmatch(chains[reached[i]], -1) {
				reached = appendNew(reached, jump[1])
			}
		}
		if slices.ContainsFunc(reached, func(name string) bool { return refusal.MatchString(chains[name]) }) {
			return table[1]
		}
	}
	return ""
}

// output of a program is empty if the machine lacks it.
func output(ctx context.Context, name string, args ...string) string {
	out, _ := exec.CommandContext(ctx, find(name), args...).Output()
	return string(out)
}

// find returns the path of a system's program; empty: there is none.
func find(name string) string {
	for _, dir := range []string{"/usr/sbin", "/usr/bin", "/sbin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path
		}
	}
	return ""
}
