//go:build seaweedfs

package s3

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/s3fake"
)

const seaweedDir = "/var/cache/holdfast-test-seaweedfs"

func freePorts(n int) (ports []int) {
	for range n {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

// startSeaweedFS returns its endpoint, when it takes objects.
func startSeaweedFS(t *testing.T) string {
	program := seaweedDir + "/bin/weed"
	if _, err := os.Stat(program); err != nil {
		install := exec.Command("micromamba", "create", "-y", "-q", "-p", seaweedDir, "-c", "conda-forge", "seaweedfs")
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("SeaweedFS can't be installed: %v\n%s", err, out)
		}
	}
	dir, ports := t.TempDir(), freePorts(8)
	users := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, s3fake.KeyID, s3fake.Secret)
	must(0, os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600))
	args := strings.Fields(`server -dir . -ip 127.0.0.1 -ip.bind 127.0.0.1 -master.volumeSizeLimitMB 64 -volume.max 100
		-master.telemetry=false -s3 -s3.config users.json -s3.port.iceberg 0`)
	for i, part := range []string{"master", "volume", "filer", "s3"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[i]),
			fmt.Sprintf("-%s.port.grpc=%d", part, ports[4+i]))
	}
	server := exec.CommandContext(t.Context(), program, args...)
	log := must(os.Create(filepath.Join(dir, "log")))
	server.Dir, server.Env, server.Stderr = dir, []string{"HOME=" + dir}, log
	must(0, server.Start())
	t.Cleanup(func() { _ = server.Wait() })

	endpoint := fmt.Sprint("http://127.0.0.1:", ports[3])
	b := &Bucket{transport: newTransport(time.Minute),
		options: Options{Endpoint: must(url.Parse(endpoint)), KeyID: s3fake.KeyID, Secret: s3fake.Secret}}
	client := must(b.newClient(1))
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	for client.MakeBucket(ctx, "plain", minio.MakeBucketOptions{}) != nil {
		if retry.Sleep(ctx, 200*time.Millisecond) != nil {
			t.Fatalf("SeaweedFS has not started:\n%s", must(os.ReadFile(log.Name())))
		}
	}
	must(0, client.MakeBucket(ctx, "locked", minio.MakeBucketOptions{ObjectLocking: true}))
	return endpoint
}

func TestSeaweedFS(t *testing.T) {
	endpoint := startSeaweedFS(t)
	newSite(t, endpoint, "plain", 0).life()
	s := newSite(t, endpoint, "locked", 1)
	s.lockedLife(func() { time.Sleep(3 * time.Second) }) // the store's times have whole seconds
	s.options.Secret = "wrong"
	if _, err := Open(t.Context(), s.options); err == nil || !strings.Contains(err.Error(), "credentials") {
		t.Errorf("a wrong secret gives %v", err)
	}
}
