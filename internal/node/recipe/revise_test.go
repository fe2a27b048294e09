package recipe

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
)

func TestReviseKeepsOrReportsChangesByHand(t *testing.T) {
	const made, moved = "-c listen_addresses=10.0.0.9", "-c listen_addresses=10.0.0.8"
	r := Open(t.TempDir()).Recipes["postgresql"]
	cfg := &v1.Configuration{Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}}}
	q := &v1.CreateServiceRequest{Name: "shop", Address: "10.0.0.9/24", Disks: []string{"n1:/a", "n2:/a"}}
	for _, c := range []struct{ options, name, value, want string }{
		{made, "address", "10.0.0.8/24", moved},
		{made + " -c work_mem=1GB", "address", "10.0.0.8/24", moved + " -c work_mem=1GB"},
		{"-c listen_addresses=*", "address", "10.0.0.8/24", "Options of shop-server was changed by hand"},
		{"-c listen_addresses=*", "port", "5433", "-c listen_addresses=*"},
		{made, "locale", "de_DE", `shop was made with locale="C.UTF-8"`},
		{made, "prot", "1", `recipe postgresql has no parameter "prot"`},
	} {
		main := Read(r, q, cfg.Nodes).Groups(nil, "cvm")[0]
		resourceNamed(main, "shop-server").Attributes["Options"] = c.options
		if got := ChangedByHand(r, main, cfg.Nodes); (len(got) == 0) != (c.options == made) {
			t.Errorf("%+v: changed by hand: %q", c, got)
		}
		rev, err := Revise(r, cfg, main, Values{c.name: c.value}, main.SystemList)
		if err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
		if err == nil && (resourceNamed(rev.Group, "shop-server").Attributes["Options"] != c.want || !rev.Restarts) {
			t.Errorf("%+v: %v", c, rev)
		}
	}
}

func TestDocumentOfAService(t *testing.T) {
	want := &v1.Service{Name: "shop", Size: "1G", GrowLimit: "off", Parameters: map[string]string{"port": "5432"},
		Schedules: []*v1.ServiceSchedule{{Name: "nightly", At: "02:30", Keep: 7}}}
	text := string(ExportService(want))
	for text, faulty := range map[string]bool{
		text: false,
		"\ufeff# the shop\r\n" + strings.ReplaceAll(text, "\n", "\r\n\r\n"): false,
		text + "---\n" + text:              true,
		text + "---\nkind: Group\nname: a": true,
		text + "sise: 2G":                  true,
	} {
		all, faults := ParseServices(config.File{Name: "shop.yaml", Text: []byte(text)})
		if (len(faults) > 0) != faulty || !proto.Equal(all[0].Service, want) {
			t.Errorf("%q: %v, %v", text, all, faults)
		}
	}
}

func TestEmptyListsOfADocument(t *testing.T) {
	parse := func(rest string) (*v1.ApplyServiceRequest, int) {
		all, faults := ParseServices(config.File{Text: []byte("kind: Service\nname: shop\n" + rest)})
		return all[0], len(faults)
	}
	if q, faults := parse("schedules: []\nsites: []"); !q.NoSchedules || !q.NoSites || faults > 0 {
		t.Errorf("empty lists: %v, %d faults", q, faults)
	}
	if q, faults := parse("sites: [{name: west}]"); q.NoSchedules || q.NoSites || faults > 0 {
		t.Errorf("no empty list: %v, %d faults", q, faults)
	}
	if _, faults := parse("nodes: []"); faults != 1 {
		t.Errorf("no nodes: %d faults", faults)
	}
}

func TestAServiceOwnsOnlyItsOwnSnapshots(t *testing.T) {
	volumes := []*v1.SurveyedVolume{{Name: "data", Tags: map[string]string{TagService: "shop"}},
		{Name: "data.monday", Source: "data"}}
	if err := OwnsAlone("shop", "", volumes); err != nil || strings.Join(OwnSnapshots(volumes), " ") != "monday" {
		t.Errorf("%v, %v", err, OwnSnapshots(volumes))
	}
	if OwnsAlone("shop", "", append(volumes, &v1.SurveyedVolume{Name: "data.old"})) == nil {
		t.Error("a volume counts as a snapshot for its name")
	}
}
