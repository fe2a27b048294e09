package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/monitoring"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// daemons that this command line reaches. Over https that is clusterd alone.
func daemons(a *kit.App) (m monitoring.Machine, err error) {
	m.Clusterd.Client, m.Clusterd.URL, err = a.Transport(cmp.Or(a.API, os.Getenv("HOLDFAST_API"), kit.DefaultAPI))
	for name, e := range map[string]*monitoring.Endpoint{"vold.sock": &m.Vold, "iod.sock": &m.Iod} {
		if socket, remote := a.Beside(name); remote == nil && err == nil {
			e.Client, e.URL, err = a.Transport("unix:" + socket)
		}
	}
	if socket, remote := a.Beside("vold.sock"); remote == nil {
		m.Process = func(daemon string) int {
			return supervise.Holder(filepath.Join(filepath.Dir(socket), daemon+".lock"))
		}
	}
	return m, err
}

func metricsCommand(a *kit.App) *cobra.Command {
	var listen string
	c := &cobra.Command{
		Use: "metrics", Short: "Print this machine's metrics for Prometheus, or serve them", Args: kit.Args(0, 0),
		Long: `Print this machine's metrics in Prometheus' text format. With --listen, serve them
at /metrics. The port has no authentication; it shows names and states.

For load balancers, /node/GROUP answers 200 while the group is online on this node, and
/cluster/GROUP while it is online in this cluster. Otherwise they answer 503.`,
		Example: "  holdfast metrics\n  holdfast metrics --listen 127.0.0.1:9946",
		RunE: func(cmd *cobra.Command, _ []string) error {
			m, err := daemons(a)
			if err != nil {
				return err
			}
			if listen == "" {
				return m.WriteMetrics(cmd.Context(), a.Out)
			}
			l, err := net.Listen("tcp", listen)
			if err != nil {
				return kit.Usage("--listen needs a free HOST:PORT of this machine: %v", err)
			}
			srv := &http.Server{Handler: m.Handler(cmd.Context()),
				ReadTimeout: 10 * time.Second, WriteTimeout: kit.CallLimit, IdleTimeout: 2 * time.Minute}
			defer context.AfterFunc(cmd.Context(), func() { _ = srv.Close() })()
			fmt.Fprintf(a.Err, "serving http://%s/metrics\n", l.Addr())
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		},
	}
	c.Flags().StringVar(&listen, "listen", "", "serve at this HOST:PORT")
	return c
}

func doctorCommand(a *kit.App) *cobra.Command {
	var stateDir string
	c := a.WithOutput(&cobra.Command{
		Use: "doctor", Short: "Check this machine and its cluster, and say what to do", Args: kit.Args(0, 0),
		Long: `Check daemons, quorum, links, groups, storage, replicas, configuration, clock,
files and firewalld. It changes nothing, and works while the daemons are down.

The exit status is 1 if a check has failed. Warnings alone give 0.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			m, err := daemons(a)
			if err != nil {
				return err
			}
			if m.Vold.Client == nil {
				stateDir = ""
			}
			findings := m.Examine(cmd.Context(), stateDir)
			alone := stateDir == kit.DefaultStateDir && !admin.IsNode()
			for i, f := range findings {
				if alone && f.Daemon == "clusterd" {
					findings[i].Next = "this machine is in no cluster; " + kit.WithoutNode()
				}
			}
			if err := showFindings(a, findings); err != nil {
				return err
			}
			if slices.ContainsFunc(findings, func(f monitoring.Finding) bool { return f.Result == monitoring.Failed }) {
				return &kit.Exit{Status: errcode.ExitError}
			}
			return nil
		},
	})
	c.Flags().StringVar(&stateDir, "state-dir", kit.DefaultStateDir, "state directory of this node")
	return c
}

func showFindings(a *kit.App, findings []monitoring.Finding) error {
	report := struct {
		Schema   string               `json:"schema"`
		Findings []monitoring.Finding `json:"findings"`
	}{"doctor/1", findings}
	switch a.Output {
	case "json":
		out := json.NewEncoder(a.Out)
		out.SetIndent("", "  ")
		return out.Encode(report)
	case "yaml":
		return yaml.NewEncoder(a.Out).Encode(report)
	}
	rows := [][]string{{"CHECK", "RESULT", "FOUND"}}
	for _, f := range findings {
		if rows = append(rows, []string{f.Check, f.Result, f.Message}); f.Next != "" {
			rows = append(rows, []string{" ", " ", "  next: " + f.Next})
		}
	}
	kit.Table(a.Out, rows...)
	return nil
}
