//go:build long

package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/cloudfake"
)

const (
	// routedAddress lies in no network of the lab.
	routedAddress = "192.0.2.9"
	// routerOutside is the router's address towards the client.
	routerOutside = "198.51.100.1"
	motoDir       = "/var/cache/holdfast-test-moto"
)

// A router stands between the nodes' first link and a client. It learns nothing from gratuitous ARP.
type router struct {
	*reader
	// netns and client are network namespaces.
	netns, client string
	// inside is its address on the link.
	inside string
}

func newRouter(r *reader) *router {
	port := r.rec.Plan.Probe[0]
	x := &router{reader: r, netns: r.rec.Plan.ProbeNetns, client: netnsName(r.Name(), "client"),
		inside: port.Address.Addr().String()}
	r.must(makeNetns(x.client))
	r.t.Cleanup(func() { r.must(removeNetns(x.client)) })
	x.in(x.netns, `ip link add outside type veth peer name eth0 netns `+x.client+`
		ip address add `+routerOutside+`/24 dev outside; ip link set outside up; ip link set lo up
		echo 1 >/proc/sys/net/ipv4/ip_forward
		echo 1 >/proc/sys/net/ipv4/conf/`+port.Device+`/drop_gratuitous_arp`)
	x.in(x.client, "ip address add 198.51.100.2/24 dev eth0; ip link set eth0 up")
	x.in(x.client, "ip route add default via "+routerOutside)
	return x
}

func (x *router) in(netns, script string) string {
	x.t.Helper()
	var out strings.Builder
	cmd := exec.CommandContext(x.ctx, "sh", "-ec", "PATH=$PATH:/usr/sbin; "+script)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, time.Second
	x.must(startInNetns(netns, cmd.Start))
	if err := cmd.Wait(); err != nil {
		x.t.Fatalf("%s: %v\n%s", script, err, out.String())
	}
	return out.String()
}

func (x *router) file(name, text string) string {
	path := filepath.Join(x.home, name)
	x.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// daemon runs on the router until the test ends.
func (x *router) daemon(program string, args ...string) {
	if !filepath.IsAbs(program) {
		program = "/usr/sbin/" + program
	}
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"HOME=" + x.home, "AWS_EC2_METADATA_DISABLED=true"}
	x.must(startInNetns(x.netns, cmd.Start))
	x.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
	})
}

func (x *router) portOf(node string) portPlan {
	p, _, err := x.rec.machine(node)
	x.must(err)
	return p.Ports[0]
}

func (x *router) addressOf(node string) string { return x.portOf(node).Address.Addr().String() }

// spareAddress is one of the link that nobody has.
func (x *router) spareAddress(i int) string {
	return fmt.Sprint(x.inside[:strings.LastIndex(x.inside, ".")+1], 240+i)
}

func (x *router) routeTo(node string) {
	cmd := exec.Command("ip", "-n", x.netns, "route", "replace", routedAddress, "via", x.addressOf(node))
	if out, err := cmd.CombinedOutput(); err != nil {
		x.t.Errorf("the route: %v: %s", err, out)
	}
}

// A cloudAPI listens on the router, whose route to the address follows it.
type cloudAPI struct {
	credentials func(node string) string
	// moveTo has the effect of a call.
	moveTo func(node string)
	// delay of each request, and the number of the next ones that are throttled.
	delay, refusals atomic.Int64
}

// serve returns the API's endpoint.
func (x *router) serve(api *cloudAPI, throttle func(http.ResponseWriter), h http.HandlerFunc) string {
	var listener net.Listener
	x.must(startInNetns(x.netns, func() (err error) {
		listener, err = net.Listen("tcp", x.inside+":0")
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if retry.Sleep(r.Context(), time.Duration(api.delay.Load())) != nil || api.refusals.Add(-1) >= 0 {
			throttle(w)
			return
		}
		h(w, r)
	})}
	go func() { _ = server.Serve(listener) }() // until it is shut down
	x.t.Cleanup(func() { x.must(server.Shutdown(context.Background())) })
	return "http://" + listener.Addr().String()
}

func (x *router) startHetzner() *cloudAPI {
	project := &cloudfake.Hetzner{Address: routedAddress, Servers: []int64{1, 2}}
	project.Assigned = func(server int64) { x.routeTo(fmt.Sprint("n", server)) }
	api := &cloudAPI{moveTo: func(node string) {
		x.routeTo(node)
		project.Holder.Store(int64(node[1] - '0'))
	}}
	endpoint := x.serve(api, cloudfake.ThrottleHetzner, project.ServeHTTP)
	api.credentials = func(node string) string {
		return fmt.Sprintf("token=%s\nendpoint=%s/v1\nserver_id=%s\n", cloudfake.WriteToken, endpoint, node[1:])
	}
	return api
}

// A moto has a VPC with a route table, and a network interface for each node.
type moto struct {
	*router
	client *http.Client
	table  string
	// interfaces by node.
	interfaces map[string]string
	// macs turns moto's hardware addresses into those of the nodes.
	macs *strings.Replacer
}

func (x *router) startAWS() (_ *cloudAPI, table string) {
	m := x.startMoto()
	vpc := m.make("vpcId", "Action=CreateVpc&CidrBlock=10.0.0.0/16")
	subnet := m.make("subnetId", "Action=CreateSubnet&CidrBlock=10.0.0.0/24&VpcId="+vpc)
	m.table = m.make("routeTableId", "Action=CreateRouteTable&VpcId="+vpc)
	var macs []string
	for _, node := range x.Nodes() {
		id := m.make("networkInterfaceId", "Action=CreateNetworkInterface&SubnetId="+subnet)
		m.ask("Action=ModifyNetworkInterfaceAttribute&SourceDestCheck.Value=false&NetworkInterfaceId=" + id)
		mac := m.make("macAddress", "Action=DescribeNetworkInterfaces&NetworkInterfaceId.1="+id)
		m.interfaces[node], macs = id, append(macs, mac, x.portOf(node).MAC)
	}
	m.macs = strings.NewReplacer(macs...)
	m.ask("Action=CreateRoute" + m.routeOf("n2"))
	api := &cloudAPI{moveTo: func(node string) {
		m.ask("Action=ReplaceRoute" + m.routeOf(node))
		m.assignTo(node)
		x.routeTo(node)
	}}
	endpoint := x.serve(api, cloudfake.ThrottleEC2, m.pass)
	api.credentials = func(string) string {
		return "aws_access_key_id=test\naws_secret_access_key=test\nregion=eu-west-1\nendpoint_url=" + endpoint
	}
	return api, m.table
}

func (x *router) startMoto() *moto {
	if _, err := os.Stat(motoDir + "/bin/moto_server"); err != nil {
		install := exec.Command("micromamba", "create", "-y", "-q", "-p", motoDir, "-c", "conda-forge",
			"moto", "flask", "flask-cors")
		if out, err := install.CombinedOutput(); err != nil {
			x.t.Fatalf("moto can't be installed: %v\n%s", err, out)
		}
	}
	x.daemon(motoDir+"/bin/moto_server", "-H", "127.0.0.1", "-p", "5000")
	x.in(x.netns, "until curl --noproxy '*' -so /dev/null http://127.0.0.1:5000/moto-api/; do sleep 0.2; done")
	dial := func(_ context.Context, network, address string) (conn net.Conn, _ error) {
		err := startInNetns(x.netns, func() (err error) {
			conn, err = net.Dial(network, address)
			return err
		})
		return conn, err
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial}}
	return &moto{router: x, client: client, interfaces: map[string]string{}}
}

func (m *moto) routeOf(node string) string {
	return fmt.Sprintf("&RouteTableId=%s&DestinationCidrBlock=%s/32&NetworkInterfaceId=%s", m.table, routedAddress,
		m.interfaces[node])
}

func (m *moto) ask(query string) (status int, answer string) {
	request, _ := http.NewRequest(http.MethodPost, "http://127.0.0.1:5000/", strings.NewReader(query))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=test/20270101/eu-west-1/ec2/aws4_request")
	response, err := m.client.Do(request)
	if err != nil {
		return http.StatusBadGateway, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // whoever reads it finds what is missing
	return response.StatusCode, string(text)
}

// make returns one element of an answer.
func (m *moto) make(element, query string) string {
	_, answer := m.ask(query)
	found := regexp.MustCompile("<" + element + ">([^<]+)").FindStringSubmatch(answer)
	if found == nil {
		m.t.Fatalf("%s: %s", query, answer)
	}
	return found[1]
}

func (m *moto) assignTo(node string) {
	for other, id := range m.interfaces {
		action := map[bool]string{true: "Assign", false: "Unassign"}[other == node]
		m.ask("Action=" + action + "PrivateIpAddresses&NetworkInterfaceId=" + id +
			"&PrivateIpAddress.1=" + routedAddress)
	}
}

// pass a request on. moto lacks the filter by hardware address, dry runs of routes, and reassignment.
func (m *moto) pass(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("DryRun") == "true" {
		cloudfake.EC2Error(w, http.StatusPreconditionFailed, "DryRunOperation")
		return
	}
	form := r.PostForm
	form.Del("Filter.1.Name")
	form.Del("Filter.1.Value.1")
	status, answer := m.ask(form.Encode())
	for node, id := range m.interfaces {
		if status != http.StatusOK || id != form.Get("NetworkInterfaceId") {
			continue
		}
		if form.Get("AllowReassignment") == "true" {
			m.assignTo(node)
		}
		m.routeTo(node)
	}
	w.WriteHeader(status)
	fmt.Fprint(w, m.macs.Replace(answer))
}
