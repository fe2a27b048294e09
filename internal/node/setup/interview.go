package setup

// The questions of a guided set-up. Their answers become a response file.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/linux/firmware"
	"github.com/holdfast-ha/holdfast/internal/node/setup/setuppb"
)

// ErrNoAnswer means that the input ended before the last question.
var ErrNoAnswer = errors.New("the input ended before the last question")

// A Draft is a response file that is not written yet.
type Draft struct {
	Response *setuppb.Response
	// Tokens by the name of the file, beside the response file, that is to hold each.
	Tokens map[string]string
}

// Text of the response file.
func (d *Draft) Text() []byte {
	const head = "# holdfast setup -r FILE repeats this set-up. holdfast setup --example explains the keys.\n"
	return append([]byte(head), protoyaml.Options{}.YAML(d.Response)...)
}

// File reads the draft as if it and its tokens were saved at path.
func (d *Draft) File(path string) *File {
	f := Read(path, d.Text(), filepath.Dir(path), "")
	f.unsaved = d.Tokens
	return f
}

// Joining is the draft of the node that a token invites.
func Joining(token string) (*Draft, error) {
	token = trim(token)
	inv, err := peer.ParseToken(token)
	if err != nil {
		return nil, err
	}
	const file = "join" + TokenSuffix
	r := &setuppb.Response{Node: inv.GetNode(), Join: &setuppb.Join{TokenFile: file}}
	return &Draft{Response: r, Tokens: map[string]string{file: token}}, nil
}

// trim removes what editors put around a line.
func trim(s string) string { return strings.TrimSpace(strings.TrimPrefix(s, "\ufeff")) }

// An Interview asks questions, and asks again after an answer that it can't use.
type Interview struct {
	in  *bufio.Scanner
	out io.Writer
	// echo: no terminal ends the line of an answer.
	echo bool
	// inCloud: the machines are likely to be in availability zones.
	inCloud bool
	// What the defaults come from.
	host   string
	own    []string
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// NewInterview proposes this machine's name and addresses.
func NewInterview(in io.Reader, out io.Writer, terminal bool) *Interview {
	host, _ := os.Hostname()
	host, _, _ = strings.Cut(host, ".")
	return &Interview{in: bufio.NewScanner(in), out: out, echo: !terminal, host: host, own: ownAddresses(),
		lookup: net.DefaultResolver.LookupNetIP, inCloud: firmware.Read().Cloud() != ""}
}

// ownAddresses has the first address of each network card that has a carrier.
func ownAddresses() (own []string) {
	cards, _ := net.Interfaces()
	for _, card := range cards {
		addresses, _ := card.Addrs()
		for _, a := range addresses {
			if n, ok := a.(*net.IPNet); ok && card.Flags&net.FlagRunning != 0 && n.IP.IsGlobalUnicast() {
				own = append(own, n.IP.String())
				break
			}
		}
	}
	return own
}

// Ask repeats a question until take accepts the answer. An empty answer stands for the proposal.
func (v *Interview) Ask(ctx context.Context, question, proposal string, take func(string) error) error {
	if proposal != "" {
		question += " [" + proposal + "]"
	}
	for {
		fmt.Fprint(v.out, question, " ")
		answer, err := v.line(ctx)
		if v.echo || err != nil {
			fmt.Fprintln(v.out)
		}
		if err != nil {
			return err
		}
		if err = take(cmp.Or(answer, proposal)); err == nil {
			return nil
		}
		fmt.Fprintf(v.out, "    %v\n", err)
	}
}

// line reads in the background, so that Ctrl-C ends the wait.
func (v *Interview) line(ctx context.Context) (string, error) {
	read := make(chan bool, 1)
	go func() { read <- v.in.Scan() }()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case ok := <-read:
		if !ok {
			return "", cmp.Or(v.in.Err(), ErrNoAnswer)
		}
		return trim(v.in.Text()), nil
	}
}

// Confirm asks for yes or no.
func (v *Interview) Confirm(ctx context.Context, question string) (yes bool, err error) {
	return v.Offer(ctx, question, "no")
}

// Offer asks for yes or no, and proposes one of them.
func (v *Interview) Offer(ctx context.Context, question, proposal string) (yes bool, err error) {
	err = v.Ask(ctx, question, proposal, func(answer string) error {
		answer = strings.ToLower(answer)
		if yes = answer == "y" || answer == "yes"; !yes && answer != "n" && answer != "no" {
			return errors.New("answer yes or no")
		}
		return nil
	})
	return yes, err
}

// NewCluster asks what the first node must know.
func (v *Interview) NewCluster(ctx context.Context) (*Draft, error) {
	r := &setuppb.Response{Init: true}
	d := &Draft{Response: r, Tokens: map[string]string{}}
	err := v.Ask(ctx, "Name of the cluster?", "", func(answer string) error {
		if _, err := peer.ParseToken(answer); err == nil {
			return errors.New("that is a token for joining a cluster: press Ctrl-C, and run holdfast setup --join -")
		}
		r.Cluster = answer
		return firstFault(r.Cluster, nil, func(path string) bool { return strings.HasPrefix(path, "cluster") })
	})
	if err != nil {
		return nil, err
	}
	if err := v.Ask(ctx, "Names of the nodes, this machine first?", v.host, d.nameNodes); err != nil {
		return nil, err
	}
	for i := range r.Nodes {
		if err := v.askLinks(ctx, r, i); err != nil {
			return nil, err
		}
	}
	if len(r.Nodes) == 1 {
		return d, nil
	}
	// The first node waits for as long as the tokens are good.
	r.TokensInto, r.Wait = "tokens", durationpb.New(time.Hour)
	proposal := "none"
	if len(r.Nodes)%2 == 0 {
		proposal = ""
		fmt.Fprintln(v.out, aboutPoints)
	}
	err = v.Ask(ctx, "Coordination point: an arbiter's token, a lock disk's path, or none?", proposal, d.breakTies)
	if err != nil {
		return nil, err
	}
	return d, v.askZones(ctx, d)
}

const aboutPoints = `When half of the nodes fail, a coordination point lets the others go on. It is a
disk that all nodes reach (holdfast lockdisk format), or an arbiter. For that, run on
another machine:
  holdfast arbiter init --address ITS-ADDRESS:7947
  systemctl enable --now holdfast-arbiter
  holdfast arbiter token`

func words(answer string) []string {
	return strings.FieldsFunc(answer, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// firstFault judges answers by the rules of every configuration, at the paths that were asked about.
func firstFault(cluster string, nodes []*v1.Node, asked func(path string) bool) error {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: cluster}, Nodes: nodes}
	for _, f := range config.Check(cfg, catalog.Types()) {
		if asked(f.Path) {
			return errors.New(f.String())
		}
	}
	return nil
}

func (d *Draft) nameNodes(answer string) error {
	r, names := d.Response, words(answer)
	if len(names) == 0 {
		return errors.New("give at least one name")
	}
	r.Node, r.Nodes = names[0], nil
	for _, name := range names {
		r.Nodes = append(r.Nodes, &v1.Node{Name: name})
	}
	return firstFault(r.Cluster, r.Nodes, func(path string) bool { return !strings.HasSuffix(path, "links") })
}

func (v *Interview) askLinks(ctx context.Context, r *setuppb.Response, i int) error {
	n, want := r.Nodes[i], len(r.Nodes[0].Links)
	question, proposal := "Addresses of %s, one for each network?", strings.Join(v.own, " ")
	if i > 0 {
		question, proposal = "Addresses of %s, in the same order?", ""
	}
	if want == 1 {
		question = "Address of %s?"
		proposal, _ = v.resolve(ctx, n.Name)
	}
	return v.Ask(ctx, fmt.Sprintf(question, n.Name), proposal, func(answer string) error {
		if have := len(words(answer)); i > 0 && have != want {
			return fmt.Errorf("give as many as for %s: %d, not %d", r.Node, want, have)
		}
		n.Links = nil
		for k, word := range words(answer) {
			address, err := v.resolve(ctx, word)
			if err != nil {
				return err
			}
			n.Links = append(n.Links, &v1.Link{Name: fmt.Sprintf("net%d", k+1), Address: address})
		}
		return firstFault(r.Cluster, r.Nodes[:i+1], func(string) bool { return true })
	})
}

// resolve turns a name into an address now, so that the cluster never depends on a name server.
func (v *Interview) resolve(ctx context.Context, word string) (string, error) {
	if prefix, err := netip.ParsePrefix(word); err == nil { // as ip address prints it
		return prefix.Addr().String(), nil
	}
	if _, err := link.Parse(word); err == nil {
		return word, nil
	}
	ctx, cancel := context.WithTimeout(ctx, netLimit)
	defer cancel()
	found, err := v.lookup(ctx, "ip", word)
	if err != nil {
		return "", fmt.Errorf("%q is neither an IP address nor a name that resolves", word)
	}
	usable := slices.DeleteFunc(slices.Clone(found), func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
	if len(usable) != 1 {
		return "", fmt.Errorf("%s resolves to %v; give the address at which the other nodes reach it", word, found)
	}
	return usable[0].Unmap().String(), nil
}

func (d *Draft) breakTies(answer string) error {
	if strings.EqualFold(answer, "none") {
		return nil
	}
	if filepath.IsAbs(answer) {
		if _, err := os.Stat(answer); err != nil {
			return err
		}
		raw, err := readSome(answer, maxToken)
		if err != nil { // a device, or too large for a file with a token
			d.Response.Points = []*setuppb.Point{{Name: "lockdisk", LockDisk: answer}}
			return nil
		}
		answer = trim(string(raw))
	}
	if _, err := arbiter.ParseToken(answer); err != nil {
		return fmt.Errorf("%w; or give an absolute path, or answer none", err)
	}
	const file = "arbiter" + TokenSuffix
	d.Response.Points, d.Tokens[file] = []*setuppb.Point{{Name: "arbiter", ArbiterTokenFile: file}}, answer
	return nil
}
