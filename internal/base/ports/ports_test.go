package ports

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const root = "../../../"

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// services have ports such as "7946/tcp", by their names.
type services map[string][]string

// add the ports from first to last, or first alone.
func (s services) add(service, protocol, first, last string) {
	from, _ := strconv.Atoi(first) // a port 0 fails the comparison
	to, _ := strconv.Atoi(cmp.Or(last, first))
	for number := from; number <= to; number++ {
		s[service] = append(s[service], fmt.Sprint(number, "/", strings.ToLower(protocol)))
	}
	slices.Sort(s[service])
}

func (s services) mustMatchTable(t *testing.T) {
	t.Helper()
	want := services{}
	for _, p := range All {
		if p.Service != "" {
			want.add(p.Service, p.Protocol, strconv.Itoa(p.Number), "")
		}
	}
	if !maps.EqualFunc(s, want, slices.Equal) {
		t.Errorf("it opens\n%v, but the table has\n%v", s, want)
	}
}

func TestNoPortHasTwoUses(t *testing.T) {
	uses := map[string]string{}
	for _, p := range All {
		key := fmt.Sprintf("%d/%s of a %s", p.Number, p.Protocol, p.Machine)
		if other, taken := uses[key]; taken {
			t.Errorf("%s is for %s, and for %s", key, other, p.Use)
		}
		uses[key] = p.Use
	}
}

func TestFirewalld(t *testing.T) {
	got := services{}
	files, _ := filepath.Glob(root + "packaging/firewalld/*.xml") // the pattern is valid
	for _, file := range files {
		var service struct {
			Ports []struct {
				Protocol string `xml:"protocol,attr"`
				Range    string `xml:"port,attr"`
			} `xml:"port"`
		}
		if err := xml.Unmarshal([]byte(read(t, file)), &service); err != nil {
			t.Fatal(file, err)
		}
		for _, p := range service.Ports {
			first, last, _ := strings.Cut(p.Range, "-")
			got.add(strings.TrimSuffix(filepath.Base(file), ".xml"), p.Protocol, first, last)
		}
	}
	got.mustMatchTable(t)
}

func TestUFW(t *testing.T) {
	got := services{}
	profile := regexp.MustCompile(`(?ms)^\[(.+?)\]$.*?^ports=(.*?)$`)
	for _, m := range profile.FindAllStringSubmatch(read(t, root+"packaging/config/ufw"), -1) {
		for entry := range strings.SplitSeq(m[2], "|") {
			numbers, protocols, _ := strings.Cut(entry, "/")
			first, last, _ := strings.Cut(numbers, ":")
			for protocol := range strings.FieldsSeq(cmp.Or(protocols, "tcp udp")) {
				got.add(m[1], protocol, first, last)
			}
		}
	}
	got.mustMatchTable(t)
}

func TestInstallPage(t *testing.T) {
	got := services{}
	row := regexp.MustCompile("(?m)^\\|.*\\| (.*) \\| `.* --add-service (.*)` \\| `ufw allow.* (.*)` \\|$")
	entry := regexp.MustCompile(`^(TCP|UDP) (\d+)(?: to (\d+))?$`)
	for _, m := range row.FindAllStringSubmatch(read(t, root+"docs/tasks/install.md"), -1) {
		if m[2] != m[3] {
			t.Errorf("one row names the services %s and %s", m[2], m[3])
		}
		for text := range strings.SplitSeq(m[1], ", ") {
			e := entry.FindStringSubmatch(text)
			if e == nil {
				t.Fatalf("write %q as TCP 1, or as TCP 1 to 3", text)
			}
			got.add(m[2], e[1], e[2], e[3])
		}
	}
	got.mustMatchTable(t)
}

func TestPortsPage(t *testing.T) {
	page := read(t, root+"docs/reference/ports-and-files.md")
	for _, p := range All {
		if name := fmt.Sprint(p.Number, "/", p.Protocol); !strings.Contains(page, name) {
			t.Errorf("the page lacks %s", name)
		}
	}
}

// A port that another package numbers by itself would escape the tests above.
func TestNoPortIsNumberedElsewhere(t *testing.T) {
	foreign := []string{"10809", "5432"} // the usual ports of NBD and PostgreSQL
	constant := regexp.MustCompile(`(?m)^(?:const |var |\t)\w*Port += "?(\d{4,5})\b`)
	err := filepath.WalkDir(root+"internal", func(name string, _ fs.DirEntry, err error) error {
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/dev/") {
			return err
		}
		for _, m := range constant.FindAllStringSubmatch(read(t, name), -1) {
			if !slices.Contains(foreign, m[1]) {
				t.Errorf("%s: move port %s into the table", name, m[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
