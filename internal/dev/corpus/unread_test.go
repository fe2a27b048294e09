package corpus

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// I2, by changing the samples in one place at a time. A change must show: as an error, in the documents, or in a
// finding of at least a warning.

// An input is one file of a sample, with what finds its names and values.
type input struct {
	sample, file string
	// files are given to the importer in place of the sample's.
	files []string
	pair  *regexp.Regexp
	// stranger is a line that no version has.
	stranger string
	// harmless are the names whose values change nothing.
	harmless string
}

var (
	xmlPair     = regexp.MustCompile(`name="([\w-]+)" value="([^"]*)"|([\w-]+)="([^"]*)"`)
	wordPair    = regexp.MustCompile(`([A-Za-z][\w-]*)="?([^\s"()]+)`)
	colonPair   = regexp.MustCompile(`(\w+): (\S+)`)
	cfPair      = regexp.MustCompile(`(?m)^\s*(?:static \w+ )?(\w+)(?: @\w+)? = (?:\{ )?"?([^\s",]+)`)
	keywordPair = regexp.MustCompile(`(?m)^[ \t]*(\w+)[ \t]+"?([^\s"]+)`)
	shellPair   = regexp.MustCompile(`(?m)(?:^|; )(\w+)(?:\[\d\])?="?([^\s";]+)`)
)

// ofAlerts stand in an alert, which is a finding as a whole. In the sample, the others have no effect where they are:
// there is no order between clones, and one more point of stickiness moves nothing.
const ofAlerts = "path interleave resource-stickiness"

var inputs = []input{
	{sample: "pcmk-web", file: "cib.xml", pair: xmlPair, stranger: "<stranger/>",
		// corosync.conf has the cluster's name too.
		harmless: ofAlerts + " id admin_epoch epoch num_updates crm_feature_set validate-with cluster-name"},
	{sample: "pcmk-web", file: "corosync.conf", pair: colonPair, stranger: "stranger: 5",
		harmless: "nodeid provider transport version"},
	{sample: "pcmk-web", file: "pcs.txt", files: []string{"pcs.txt"}, pair: wordPair, stranger: "stranger=5",
		harmless: ofAlerts + " value"},
	{sample: "pcmk-web", file: "../settings.crm", files: []string{"../settings.crm"}, pair: wordPair,
		stranger: "stranger=5", harmless: "clone-node-max cluster-recheck-interval record-pending"},
	{sample: "vcs-shop", file: "main.cf", pair: cfPair, stranger: "Stranger = 5", harmless: "HacliUserLevel Mii"},
	{sample: "vcs-bank", file: "main.cf", pair: cfPair, stranger: "Stranger = 5",
		harmless: "CVMClustName CVMNodeId CVMTransport CVMVxconfigdArgs SecureClus StartVolumes"},
	{sample: "vcs-bank", file: "types.cf", pair: cfPair, stranger: "static int Stranger = 5", harmless: "NumThreads"},
	{sample: "vcs-bank", file: "QueueTypes.cf", pair: cfPair, stranger: "static int Stranger = 5",
		harmless: "AgentFile"},
	{sample: "sg-modular", file: "cluster.ascii", pair: keywordPair, stranger: "STRANGER 5",
		harmless: "AUTO_START_TIMEOUT HOSTNAME_ADDRESS_FAMILY MAX_CONFIGURED_PACKAGES NETWORK_INTERFACE " +
			"NETWORK_POLLING_INTERVAL QS_POLLING_INTERVAL SUBNET USER_HOST USER_ROLE"},
	{sample: "sg-modular", file: "orders/orders.conf", pair: keywordPair, stranger: "acme/stranger 5",
		harmless: "module_name module_version package_description script_log_file"},
	{sample: "sg-legacy", file: "ledger/ledger.conf", pair: keywordPair, stranger: "STRANGER 5"},
	{sample: "sg-legacy", file: "ledger/ledger.cntl", pair: shellPair, stranger: "STRANGER[0]=5"},
}

// outcome is all that shows of the import with this text in the file.
func (in input) outcome(t *testing.T, text []byte) string {
	s := sample(in.sample)
	o := s.options(t, asItIs)
	read := o.Read
	o.Read = func(name string) ([]byte, error) {
		if name == in.file {
			return text, nil
		}
		return read(name)
	}
	if in.files != nil {
		s.Files = in.files
	}
	if in.file == "../settings.crm" {
		o.Addresses = addresses("a", "b", "c")
	} else if in.file == "corosync.conf" {
		o.Addresses = nil
	}
	var files []source.File
	for _, name := range s.Files {
		text, _ := o.Read(name)
		files = append(files, source.File{Name: name, Bytes: text})
	}
	r := importers[s.Product](files, o)
	if len(r.Errors) > 0 {
		return fmt.Sprint("errors: ", r.Errors)
	}
	shown := fmt.Sprint(string(r.YAML()), r.Scripts)
	for _, f := range r.Report.Findings {
		if f.Severity >= foreign.Warning {
			shown += fmt.Sprintln(f.Object, f.What, f.Effect)
		}
	}
	return shown
}

func (in input) run(t *testing.T, test func(t *testing.T, text []byte, shows func([]byte) bool)) {
	t.Run(in.sample+"/"+filepath.Base(in.file), func(t *testing.T) {
		text, err := os.ReadFile(filepath.Join("testdata", in.sample, in.file))
		if err != nil {
			t.Fatal(err)
		}
		usual := in.outcome(t, text)
		if strings.HasPrefix(usual, "errors: ") {
			t.Fatal(usual)
		}
		test(t, text, func(changed []byte) bool { return in.outcome(t, changed) != usual })
	})
}

func splice(text []byte, from, to int, with string) []byte {
	return slices.Concat(text[:from], []byte(with), text[to:])
}

func otherValue(value string) string {
	for _, pair := range [][2]string{{"true", "false"}, {"yes", "no"}, {"1", "0"}, {"Started", "Stopped"},
		{"off", "on"}, {"quorum", "fencing"}, {"balanced", "minimal"}} {
		if i := slices.IndexFunc(pair[:], func(word string) bool { return strings.EqualFold(word, value) }); i >= 0 {
			return pair[1-i]
		}
	}
	if n, err := strconv.Atoi(value); err == nil {
		return strconv.Itoa(n + 1)
	}
	return value + "x"
}

// Each name has an effect in one of its places, or is listed here as harmless.
func TestEveryValueCounts(t *testing.T) {
	for _, in := range inputs {
		in.run(t, func(t *testing.T, text []byte, shows func([]byte) bool) {
			counts, tries := map[string]bool{}, map[string]int{}
			for _, m := range in.pair.FindAllSubmatchIndex(text, -1) {
				if m[2] < 0 {
					m = m[4:]
				}
				if name := string(text[m[2]:m[3]]); !counts[name] && tries[name] < few {
					tries[name]++
					counts[name] = shows(splice(text, m[4], m[5], otherValue(string(text[m[4]:m[5]]))))
				}
			}
			idle := slices.DeleteFunc(foreign.Keys(counts), func(name string) bool { return counts[name] })
			if listed := slices.Sorted(strings.FieldsSeq(in.harmless)); !slices.Equal(idle, listed) {
				t.Errorf("these change nothing: %v\nlisted as harmless: %v", idle, listed)
			}
		})
	}
}

// lineKind is the indentation of a line and its first word.
var lineKind = regexp.MustCompile(`^(\s*)[</]*[\w{}()-]*`)

// leftOut matches lines of what a finding names as a whole: alerts, a ping resource and a daemon of VCS.
var leftOut = regexp.MustCompile(`(?i)alert[ :]|recipient|host_list|CFSfsckd`)

// What the importer has never heard of shows, wherever it stands.
func TestNoStrangerPassesUnseen(t *testing.T) {
	for _, in := range inputs {
		in.run(t, func(t *testing.T, text []byte, shows func([]byte) bool) {
			seen, end := map[string]bool{}, 0
			for line := range bytes.Lines(text) {
				end += len(line)
				kind := lineKind.FindSubmatch(line)
				// The functions of a control script are kept as they are, or are the product's.
				if seen[string(kind[0])] || leftOut.Match(line) || bytes.Contains(text[:end], []byte("# START OF")) {
					continue
				}
				seen[string(kind[0])] = true
				changes := [][]byte{splice(text, end, end, string(kind[1])+in.stranger+"\n")}
				if in.file == "pcs.txt" { // there the indentation counts
					changes = append(changes, splice(text, end, end, string(kind[1])+"  "+in.stranger+"\n"))
				}
				if in.pair == xmlPair && !bytes.Contains(kind[0], []byte("/")) &&
					len(kind[0]) > len(kind[1])+1 && !bytes.Contains(line, []byte("<status")) {
					at := end - len(line) + len(kind[0])
					changes = append(changes, splice(text, at, at, ` stranger="5"`))
				}
				for i, changed := range changes {
					if !shows(changed) {
						t.Errorf("stranger %d is lost after %q", i, line)
					}
				}
			}
		})
	}
}
