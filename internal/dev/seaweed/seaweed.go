// Package seaweed starts SeaweedFS, a real S3 server, on the loopback interface for one test.
package seaweed

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const installDir = "/var/cache/holdfast-test-seaweedfs"

// Options of a server.
type Options struct {
	// KeyID and Secret are those of its only user.
	KeyID, Secret string
	// Start and Dial put it into another network namespace. Both may be nil.
	Start func(*exec.Cmd) error
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
}

// A Server has the buckets "plain", and "locked" with Object Lock.
type Server struct {
	URL    string
	Client *minio.Client
}

// Start one until the test ends. It returns when the server takes objects.
func Start(t *testing.T, o Options) Server {
	address, log := launch(t, o)
	client, err := minio.New(address, &minio.Options{
		Creds: credentials.NewStaticV4(o.KeyID, o.Secret, ""), Region: "us-east-1", MaxRetries: 1,
		Transport: &http.Transport{DialContext: o.Dial},
	})
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for client.MakeBucket(ctx, "plain", minio.MakeBucketOptions{}) != nil {
		if retry.Sleep(ctx, 200*time.Millisecond) != nil {
			said, _ := os.ReadFile(log) // the test fails anyway
			t.Fatalf("SeaweedFS has not started:\n%s", said)
		}
	}
	check(t, client.MakeBucket(ctx, "locked", minio.MakeBucketOptions{ObjectLocking: true}))
	return Server{URL: "http://" + address, Client: client}
}

// launch returns the address of its S3 port, and the path of its log.
func launch(t *testing.T, o Options) (address, logFile string) {
	dir, ports := t.TempDir(), freePorts(t, 8)
	users := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, o.KeyID, o.Secret)
	check(t, os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600))
	args := strings.Fields(`server -dir . -ip 127.0.0.1 -ip.bind 127.0.0.1 -master.volumeSizeLimitMB 64 -volume.max 100
		-master.telemetry=false -s3 -s3.config users.json -s3.port.iceberg 0`)
	for i, part := range []string{"master", "volume", "filer", "s3"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[i]),
			fmt.Sprintf("-%s.port.grpc=%d", part, ports[4+i]))
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	check(t, err)
	defer log.Close()
	server := exec.CommandContext(t.Context(), program(t), args...)
	server.Dir, server.Stderr = dir, log
	server.Env = []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"} // it has its credentials, and asks for none
	if o.Start == nil {
		o.Start = (*exec.Cmd).Start
	}
	check(t, o.Start(server))
	t.Cleanup(func() { _ = server.Wait() })
	return fmt.Sprint("127.0.0.1:", ports[3]), log.Name()
}

// program installs it if it is missing.
func program(t *testing.T) string {
	path := installDir + "/bin/weed"
	if _, err := os.Stat(path); err == nil {
		return path
	}
	install := exec.Command("micromamba", "create", "-y", "-q", "-p", installDir, "-c", "conda-forge", "seaweedfs")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("SeaweedFS can't be installed: %v\n%s", err, out)
	}
	return path
}

func freePorts(t *testing.T, n int) (ports []int) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
