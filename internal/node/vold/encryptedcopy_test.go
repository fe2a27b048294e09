//go:build linux

package vold

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/admin/encrypting"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

type noProgress struct{}

func (noProgress) Show(string) {}
func (noProgress) End()        {}

// encrypt runs holdfast volume encrypt for g/v. before sees each request, and may fail it.
func (k keyHost) encrypt(copyOnly bool, before func(proto.Message) error) (former string, _ error) {
	s := localService(nil, filepath.Join(k.dir, "run", SocketName))
	conn := apiclient.NewConn(s.client, s.url)
	ask := func(ctx context.Context, q, answer proto.Message) error {
		if before != nil {
			if err := before(q); err != nil {
				return err
			}
		}
		if answer == nil {
			answer = &emptypb.Empty{}
		}
		method := apiclient.MethodOf(q)
		return conn.Call(ctx, fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name()), q, answer)
	}
	job := &encrypting.Job{
		Session: admin.Session{Volumes: ask, Err: io.Discard, Progress: noProgress{}},
		Volume:  "g/v", CopyOnly: copyOnly,
		Open: func(ctx context.Context, volume string) (*remote.Conn, error) {
			return remote.DialURI(ctx, "nbd+unix:///?socket="+k.socket(volume), time.Minute)
		},
	}
	return job.Run(k.t.Context())
}

// TestEncryptionByCopy is interrupted at each of its requests in turn, with a write before each new run.
func TestEncryptionByCopy(t *testing.T) {
	k := newKeyHost(t)
	k.source("v", 2)
	set := &v1.SetVolumeRequest{Volume: "g/v", Comment: new("rows"), Iops: new(int64(1e6))}
	do(k.host, k.volumes.Set, set)
	k.expect("v", "write -z -u 4M 4M")
	stop := errors.New("interrupted")
	var reads []string
	for limit, err := 0, stop; err != nil; limit++ {
		if !errors.Is(err, stop) && !strings.Contains(err.Error(), stop.Error()) {
			t.Fatal(err)
		}
		place := fmt.Sprintf("-P %d %dk 4k", 100+limit, 4096+limit*128)
		hole := fmt.Sprintf("%dk 64k", limit*64)
		k.expect("v", "write "+place, "write -z -u "+hole)
		reads = append(reads, "read "+place, "read -P 0 "+hole)
		requests := 0
		_, err = k.encrypt(true, func(proto.Message) error {
			if requests++; requests > limit {
				return stop
			}
			return nil
		})
	}
	do(k.host, k.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 10 << 20})

	// A write after the last snapshot is not left behind, and no snapshot stays with the former volume.
	_, err := k.encrypt(false, func(q proto.Message) error {
		if _, ends := q.(*v1.FinishEncryptedCopyRequest); ends {
			k.expect("v", "write -P 9 9M 4k")
		}
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "was written to meanwhile") {
		t.Fatalf("UNSAFE: the end after a late write: %v", err)
	}
	k.until("the volume is presented again", func() bool { return k.nbd("g/v", "read 0 4k") == nil })
	do(k.host, k.Create, snapshotOf("", "monday", "v"))
	if _, err := k.encrypt(false, nil); err == nil || !strings.Contains(err.Error(), "v.monday") {
		t.Fatalf("the end with a snapshot: %v", err)
	}
	do(k.host, k.Delete, deletion("v.monday"))
	if former, err := k.encrypt(false, nil); former != "g/v.old" || err != nil {
		t.Fatalf("%q, %v", former, err)
	}
	reads = slices.Concat(reads, []string{"read -P 1 3M 1M", "read -P 9 9M 4k", "read -P 0 8M 1M"})
	k.boot()
	k.expect("v", reads...)
	first := k.volume("g/v")
	if first.Comment != "rows" || first.Limits.GetIops() != 1e6 || len(first.Plexes) != 2 || len(first.Tags) > 0 ||
		!k.volume("g/v.old").ReadOnly {
		t.Errorf("the copy: %v", first)
	}

	k.expect("v", writeMarker("8M 1M"))
	if _, err := k.encrypt(false, nil); err != nil {
		t.Fatal(err)
	}
	k.expect("v", append(reads[:len(reads)-1], readMarker("8M 1M"))...)
	if k.volume("g/v").Encryption.KeyId == first.Encryption.KeyId {
		t.Error("a second copy has the same key")
	}
	k.hasNone()
}

func TestUnfinishedCopyHasNoUsers(t *testing.T) {
	k := newKeyHost(t)
	k.source("v", 1)
	_, err := k.encrypt(true, func(proto.Message) error { return nil })
	k.must(err)
	refuses(k.host, "unfinished copy", k.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v.encrypting"})
}

// The copy must not take back what was done to the volume meanwhile.
func TestOutdatedCopyReplacesNothing(t *testing.T) {
	k := newKeyHost(t)
	k.create(encrypted("v", 1))
	changes := []func(){
		func() { do(k.host, k.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v"}) },
		func() { do(k.host, k.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "g/v"}) },
	}
	for _, change := range changes {
		_, err := k.encrypt(false, func(q proto.Message) error {
			if _, ends := q.(*v1.FinishEncryptedCopyRequest); ends {
				change()
			}
			return nil
		})
		_, again := k.encrypt(true, nil)
		for _, err := range []error{err, again} {
			if err == nil || !strings.Contains(err.Error(), "holdfast volume delete g/v.encrypting") {
				t.Fatalf("UNSAFE: %v", err)
			}
		}
		do(k.host, k.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "g/v.encrypting", Purge: true, Force: true})
	}
	_, err := k.encrypt(false, nil)
	k.must(err)
	k.expect("v", readMarker("0 4M"))
	if plexes := k.volume("g/v").Plexes; len(plexes) != 2 {
		t.Errorf("the plexes: %v", plexes)
	}
}
