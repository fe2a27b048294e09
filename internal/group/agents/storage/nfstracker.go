package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// nfsdcld keeps the list of clients. It goes into the background before it has opened that. The kernel waits one second
// for it, and then serves without a list, so that no client can reclaim a lock.

// awaitTracker waits until nfsdcld watches for the kernel's pipe, which is the last step of its start.
func awaitTracker(ctx context.Context, r host.Subject) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		files := trackerFiles(r)
		if slices.Contains(files, "anon_inode:inotify") {
			return nil
		}
		if len(files) == 0 || !host.Rest(ctx, 20*time.Millisecond) {
			return fmt.Errorf("nfsdcld has not opened the list of clients in %s", nfsState(r, "v4"))
		}
	}
}

// checkTracker is for a server that runs. One that has given up on nfsdcld has removed its pipe.
func checkTracker(r host.Subject) error {
	isPipe := func(file string) bool { return strings.HasSuffix(file, "/nfsd/cld") }
	if !slices.ContainsFunc(trackerFiles(r), isPipe) {
		return errors.New("the kernel has not reached nfsdcld, so clients could not reclaim their locks")
	}
	return nil
}

// trackerFiles returns what nfsdcld has open.
func trackerFiles(r host.Subject) (files []string) {
	members, _ := r.Members() // then it has none
	for _, m := range members {
		if kernelValue(fmt.Sprintf("/proc/%d/comm", m.Pid)) != "nfsdcld" {
			continue
		}
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", m.Pid)) // the pattern is valid
		for _, link := range links {
			file, _ := os.Readlink(link) // it may be closed by now
			files = append(files, file)
		}
	}
	return files
}
