package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/turns"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func showCommand(a *kit.App) *cobra.Command {
	q := &v1.ShowServiceRequest{}
	var export bool
	c := &cobra.Command{
		Use: "show SERVICE", Short: "Show a service's login, room, copies, snapshots and promises",
		Example: "  holdfast service show shop\n  holdfast service show shop --export >shop.yaml",
		Args:    kit.Args(1, 1), ValidArgsFunction: a.Complete(serviceNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q.Name = args[0]
			m, err := kit.Call(ctx, c, c.Recipes.ShowService, q)
			if err != nil {
				return err
			}
			return a.Show("service/1", m, func(w io.Writer) {
				if export {
					fmt.Fprintf(w, "%s", recipe.ExportService(m.GetDocument()))
					writeNotes(a.Err, m)
				} else {
					writeService(w, m, a.Width)
				}
			})
		}),
	}
	c.Flags().BoolVar(&q.Password, "password", false, "put the password into the login")
	c.Flags().BoolVar(&export, "export", false, "print its document, for holdfast apply")
	return a.WithOutput(c)
}

func writeService(w io.Writer, m *v1.ShowServiceResponse, width int) {
	s, doc := m.GetService(), m.GetDocument()
	kit.Heading(w, m.GetSource())
	pairs := [][2]string{
		{"Service", s.GetName() + " (" + audit.Line(s.GetRecipe()) + ")"},
		{"State", kit.Word(s.GetState()) + kit.Either(s.GetNode() == "", "", " on "+s.GetNode())},
		{"Nodes", strings.Join(s.GetNodes(), ", ")},
		{"Address", s.GetAddress()},
		{"Login", m.GetClient()},
		{"Data", room(s, audit.Line(doc.GetGrowLimit()))},
	}
	if doc.GetCopies() > 0 {
		pairs = append(pairs, [2]string{"Copies", fmt.Sprintf("%d of %d complete: %s", len(s.GetCopies()),
			doc.GetCopies(), cmp.Or(strings.Join(s.GetCopies(), ", "), "none"))})
	}
	if e := s.GetEncryption(); e != nil {
		pairs = append(pairs, [2]string{"Encrypted", kit.EncryptionText(e)})
	}
	for _, x := range doc.GetSites() {
		how := kit.Either(x.GetAutomatic(), ", with automatic takeover", ", with takeover by a person")
		pairs = append(pairs, [2]string{"Other site", x.GetName() + how})
	}
	for _, x := range doc.GetSchedules() {
		when := turns.Schedule{Every: x.GetEvery().AsDuration(), At: x.GetAt(), TimeZone: x.GetTimeZone()}.When()
		pairs = append(pairs, [2]string{"Schedule", fmt.Sprintf("%s, %s, keeps %d", x.GetName(), when, x.GetKeep())})
	}
	kit.Pairs(w, pairs...)
	writeNotes(w, m)
	rows := [][]string{{"NAME", "TAKEN", "STATE", "USES"}}
	for _, x := range m.GetSnapshots() {
		rows = append(rows, []string{x.GetName(), kit.Clock(x.GetTaken().AsTime().UnixMilli()),
			cmp.Or(x.GetState(), "unknown"), kit.Either(x.GetState() == "", "", kit.Size(x.GetUsed()))})
	}
	kit.Section(w, "Snapshots", rows...)
	if len(m.GetPromises()) > 0 {
		kit.WritePromises(w, m.GetPromises(), false, width)
	}
}

func writeNotes(w io.Writer, m *v1.ShowServiceResponse) {
	for _, trouble := range m.GetService().GetTroubles() {
		fmt.Fprintln(w, "warning:", audit.Line(trouble))
	}
	for _, note := range m.GetNotes() {
		fmt.Fprintln(w, audit.Line(note))
	}
}

// fullness is empty while it is not known.
func fullness(s *v1.FileSpace) string {
	if s.GetSizeBytes() == 0 {
		return ""
	}
	return fmt.Sprintf("%d%%", int(100*float64(s.SizeBytes-s.FreeBytes)/float64(s.SizeBytes)))
}

func room(s *v1.ServiceInfo, limit string) string {
	var parts []string
	if s.GetSize() > 0 {
		parts = append(parts, kit.Size(s.GetSize()))
	}
	if full := fullness(s.GetSpace()); full != "" {
		parts = append(parts, full+" full", kit.Size(s.GetSpace().GetFreeBytes())+" free")
	}
	if limit != "" {
		parts = append(parts, "grows by itself up to "+limit)
	}
	return strings.Join(parts, ", ")
}
