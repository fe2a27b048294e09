//go:build linux

package clusterd

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

const (
	// backupRetry is the pause after a turn, if its backup is still due.
	backupRetry = 30 * time.Minute
	// backupNiceness lets the services go first.
	backupNiceness = 15
)

// A backupTurn is an attempt with one set of settings, so that a corrected schedule is tried at once.
type backupTurn struct {
	volume, address, keyFile, credentialsFile string
	// term is that of the service's replica. So a site that gets the service back does not wait, either.
	term uint64
}

// runBackups takes those that are due in the disk groups that this node has imported, one after the other. Each is a
// process of its own, which keeps keys and buffers out of clusterd, and records its result itself.
func (n *node) runBackups(ctx context.Context) {
	ended := map[backupTurn]time.Time{}
	for retry.Sleep(ctx, judgeEvery/2) == nil {
		storage := n.importedStorage(ctx)
		for _, v := range storage.Volumes {
			s := schedule.Of(v.GetTags())
			if s == nil || !s.IsDue(time.Now()) || !n.servesHere(ctx, storage, s) {
				continue
			}
			term := storage.ReplicaOf(s.Service()).GetTerm()
			turn := backupTurn{v.GetId(), s.Address, s.KeyFile, s.CredentialsFile, term}
			if time.Since(ended[turn]) < backupRetry {
				continue
			}
			name := v.GetGroup() + "/" + v.GetName()
			if said, err := n.runBackup(ctx, name); err != nil {
				n.log.Warn("a backup has failed", "volume", name, "error", err, "said", said)
			}
			ended[turn] = time.Now()
			break // the other schedules may have changed meanwhile
		}
	}
}

func (n *node) importedStorage(ctx context.Context) health.Storage {
	vold := n.voldClient()
	defer vold.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, proofLimit)
	defer cancel()
	found, err := api.ImportedStorage(ctx, vold, voldURL)
	if err != nil { // watchStorage reports a vold that is silent
		return health.Storage{}
	}
	return found
}

func (n *node) runBackup(ctx context.Context, volume string) (said string, _ error) {
	runtime.LockOSThread() // the signal comes when this thread ends
	defer runtime.UnlockOSThread()
	var out strings.Builder
	socket := filepath.Join(n.o.RunDir, APISocket)
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "backup", "run", "--quiet", "--api", socket, volume)
	cmd.Args[0], cmd.Stderr = os.Args[0], &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return "", err
	}
	_ = syscall.Setpriority(syscall.PRIO_PGRP, cmd.Process.Pid, backupNiceness) // it may have ended already
	err := cmd.Wait()
	return strings.TrimSpace(out.String()), err
}

// watchBackupFiles finds out before a failover that this node could not go on with a schedule.
func (n *node) watchBackupFiles(ctx context.Context) {
	vold := n.voldClient()
	defer vold.CloseIdleConnections()
	for retry.Sleep(ctx, judgeEvery) == nil {
		limited, cancel := context.WithTimeout(ctx, proofLimit)
		shared, err := apiclient.NewDiskGroupService(vold, voldURL).ShowCluster(limited, &v1.ShowVolumeClusterRequest{})
		if cancel(); err == nil { // else what was known stays
			trouble := missingBackupFile(shared, n.id.Node)
			n.post(func() { n.setTrouble(health.BackupFileMissing, trouble) })
		}
	}
}

// missingBackupFile looks at the schedules of the volumes of which a node has a copy. Empty: it lacks none.
func missingBackupFile(shared *v1.ShowVolumeClusterResponse, node string) string {
	for _, g := range shared.GetGroups() {
		for _, v := range g.GetVolumes() {
			s := schedule.Of(v.GetTags())
			if _, hasCopy := v.GetCopies()[node]; s == nil || !hasCopy {
				continue
			}
			for _, file := range s.Files() {
				if _, err := os.Stat(file); err != nil {
					return "it lacks " + file + ", so it can't back up " + strings.Join(s.Subjects, " ")
				}
			}
		}
	}
	return ""
}
