package cli

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

const olderDirVariable = "HOLDFAST_TEST_OLDER_DIR"

// serveAsOlder answers without the services that d610eb83 lacks, until its input ends.
func serveAsOlder(dir string) {
	mux := http.NewServeMux()
	mux.Handle("/holdfast.v1.RunService/", http.NotFoundHandler())
	mux.Handle("/holdfast.v1.ContentService/", http.NotFoundHandler())
	mux.Handle("/", &clitest.Daemon{Answers: map[string]proto.Message{
		"ClusterFSService/List": &v1.ListClusterFSResponse{FileSystems: []*v1.ClusterFS{{Volume: "g/v"}}},
		"ClusterService/Show":   &v1.ShowClusterResponse{Cluster: &v1.Cluster{Name: "c"}},
	}})
	for _, name := range []string{"api.sock", "vold.sock"} {
		l, err := net.Listen("unix", filepath.Join(dir, name))
		kit.Must(err)
		go func() { _ = http.Serve(l, mux) }()
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// startOlder runs a copy of this program, whose file then goes as in an upgrade. It returns the process's number.
func startOlder(t *testing.T, dir string) int {
	program := filepath.Join(dir, "older")
	kit.Must(exec.Command("cp", fmt.Sprintf("/proc/%d/exe", os.Getpid()), program).Run())
	daemon := exec.Command(program, "-test.run=^"+t.Name()+"$")
	daemon.Env = append(os.Environ(), olderDirVariable+"="+dir)
	in, err := daemon.StdinPipe()
	kit.Must(err)
	out, err := daemon.StdoutPipe()
	kit.Must(err)
	kit.Must(daemon.Start())
	t.Cleanup(func() {
		in.Close()
		_ = daemon.Wait()
	})
	_, err = fmt.Fscanf(out, "ready\n")
	kit.Must(err)
	kit.Must(os.Remove(program))
	return daemon.Process.Pid
}

func TestOlderDaemon(t *testing.T) {
	if dir := os.Getenv(olderDirVariable); dir != "" {
		serveAsOlder(dir)
		return
	}
	dir := t.TempDir()
	want := fmt.Sprintf("/proc/%d/exe", startOlder(t, dir))
	ends := make(chan string)
	defer func(before func(string)) { kit.Replace = before }(kit.Replace)
	kit.Replace = func(program string) {
		ends <- program
		runtime.Goexit()
	}
	for _, line := range []string{
		"fs check g/v", "fs quota g/v", "fs quota g/v --user a --files 1", "fs show g/v",
		"fs create g/w --size 1G --mount /w", "fs mount g/v", "fs unmount g/v", "fs grow g/v +1G", "fs delete g/v",
		"guest create a --from g/v", "guest import a --from a.img --dg g",
		"site join --token-file -", "site takeover db", "site elect db", "site remove west",
		"replica takeover g/r", "replica repair g/r", "node leave n2 --remove", "cluster destroy --yes-destroy c",
	} {
		in, out := strings.NewReader("input"), &clitest.Buffer{}
		args := append(strings.Fields(line), "--api", filepath.Join(dir, "api.sock"))
		go func() {
			ends <- fmt.Sprint("status ", Main(t.Context(), kit.Streams{In: in, Out: out, Err: out}, args))
		}()
		if got := <-ends; got != want || in.Len() == 0 || out.String() != "" {
			t.Errorf("%s: ends with %s, leaves %d bytes of input, and prints %q", line, got, in.Len(), out)
		}
	}
}
