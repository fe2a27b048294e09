//go:build seaweedfs

package lab

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/holdfast-ha/holdfast/internal/dev/seaweed"
)

// startBucket starts a store that only one node reaches. It writes the files "credentials", and "secrets" for grep.
func (r *reader) startBucket(t *testing.T, node string) seaweed.Server {
	plan, _, err := r.rec.machine(node)
	r.must(err)
	o := seaweed.Options{KeyID: rand.Text(), Secret: rand.Text()}
	o.Start = func(cmd *exec.Cmd) error { return startInNetns(plan.Netns, cmd.Start) }
	o.Dial = func(ctx context.Context, network, address string) (c net.Conn, _ error) {
		err := startInNetns(plan.Netns, func() (err error) {
			c, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return c, err
	}
	store := seaweed.Start(t, o)
	credentials := fmt.Sprintf("endpoint_url = %s\naws_access_key_id = %s\naws_secret_access_key = %s\n",
		store.URL, o.KeyID, o.Secret)
	r.must(os.WriteFile(filepath.Join(r.home, "credentials"), []byte(credentials), 0o600))
	r.must(os.WriteFile(filepath.Join(r.home, "secrets"), []byte(o.KeyID+"\n"+o.Secret+"\n"), 0o600))
	return store
}

// noteProcesses writes the arguments and the environments of a node's processes into a file.
func (r *reader) noteProcesses(node, file string) {
	pids, err := r.find(node, func([]string) bool { return true })
	r.must(err)
	var all []byte
	for _, pid := range pids {
		for _, part := range []string{"cmdline", "environ"} {
			text, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), part)) // it may have ended
			all = append(all, text...)
		}
	}
	r.must(os.WriteFile(filepath.Join(r.home, file), bytes.ReplaceAll(all, []byte{0}, []byte{' '}), 0o600))
}

// requireSealed reads each object of the bucket.
func (r *reader) requireSealed(store seaweed.Server, marker string) {
	total := 0
	for o := range store.Client.ListObjects(r.ctx, "plain", minio.ListObjectsOptions{Recursive: true}) {
		r.must(o.Err)
		object, err := store.Client.GetObject(r.ctx, "plain", o.Key, minio.GetObjectOptions{})
		r.must(err)
		content, err := io.ReadAll(object)
		r.must(err)
		// Compression alone could hide the marker.
		if bytes.Contains(content, []byte(marker)) || !bytes.HasPrefix(content, []byte("age-encryption.org/v1\n")) {
			r.t.Errorf("%s is not encrypted", o.Key)
		}
		total += len(content)
	}
	if total < 1<<20 {
		r.t.Errorf("the bucket has only %d bytes", total)
	}
}

// TestBackupsInABucket takes an encrypted database to a real S3 server and back.
func TestBackupsInABucket(t *testing.T) {
	t.Parallel()
	r := newServiceLab(t)
	store := r.startBucket(t, "n1")
	const shell = backupShell + `files="--key-file key --credentials-file credentials"; bucket=s3://plain/shop
		`
	says := func(script string, want ...string) { t.Helper(); r.says("n1", shell+script, want...) }
	marker := "patient-" + rand.Text()
	says("truncate -s 1G d1 d2; " + shopDocument + "\nsed -i 's/size:/unlock: [cluster], size:/' shop.yaml\n" +
		"holdfast apply -f shop.yaml --yes; " + shopLogin)
	says(`$(cat login) -c "CREATE TABLE orders AS SELECT '` + marker + `' AS who FROM generate_series(1, 1000)"`)

	t.Log("the first turn is so slow that its process can be looked at")
	says(`holdfast service set shop --backup $bucket $files --keep 7d --bandwidth 10k
		await 'holdfast backup status | grep ^Now'`)
	r.noteProcesses("n1", "processes")
	_, _, err := r.KillProcesses("n1", func(args []string) bool { return slices.Contains(args, "shop/data") })
	r.must(err)
	says(`holdfast service set shop --bandwidth 1G; await '! holdfast backup status | grep ^Now'
		holdfast backup run shop; holdfast backup verify $bucket $files; holdfast status --promises`,
		"0 faults", "holds: shop can be restored")

	t.Log("the backup has the marker, and no object shows it")
	says(`holdfast backup restore $bucket $files --to-file image --plain; grep -q ` + marker + ` image`)
	r.requireSealed(store, marker)

	t.Log("the credentials are nowhere but in their file, also after the store has refused them")
	says(`sed 's/^aws_secret.*/&x/' credentials >wrong; chmod 600 wrong; mkdir said; cp processes said
		if holdfast backup list $bucket --key-file key --credentials-file wrong 2>said/refusal; then exit 1; fi
		holdfast export >said/export; holdfast events >said/events; holdfast volume show shop/data >said/volume
		holdfast service show shop --export >said/service; holdfast backup status -o json >said/status
		holdfast backup restore $bucket $files --configuration >said/configuration
		holdfast support-bundle bundle.tar.gz; tar -xzf bundle.tar.gz -C said
		grep -q 'backup run --quiet' said/processes; grep -q -F -f secrets credentials
		cp ` + r.rec.Plan.Nodes[0].LogFile() + ` said/log
		if grep -r -l -D skip -F -f secrets said ` + r.Dir() + ` | grep .; then exit 1; fi`)

	t.Log("the service comes back, and is encrypted again")
	says(`holdfast service delete shop --erase --yes
		holdfast backup restore $bucket $files --service --yes --disk n1:$PWD/d1 --disk n2:$PWD/d2
		holdfast volume key list; $(cat login) -Atc 'SELECT who, count(*) FROM orders GROUP BY who'
		if grep -l `+marker+` d1 d2; then exit 1; fi`, "shop/data", marker+"|1000")
}
