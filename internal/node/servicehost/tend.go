package servicehost

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// tend runs a script on the data of a service that exists.
func (j *job) tend(ctx context.Context, step *v1.WorkRequest_Tend) error {
	dir := step.GetDir()
	if owner, _ := ownerOf(dir); owner != j.service {
		return fmt.Errorf("%s does not have the data of %s", dir, j.service)
	}
	values := readOwn(dir, step.GetSecrets()...)
	run := func() error {
		if err := j.run(ctx, step.GetScript(), values); err != nil {
			return err
		}
		return syncFileSystem(dir)
	}
	switch {
	case step.GetRenew() != "":
		return renew(ownFile(dir, step.GetRenew()), func(secret string) error {
			values[step.GetRenew()] = secret
			return run()
		})
	case step.GetReconfigure():
		return j.reconfigure(step, values, run)
	}
	return run()
}

// renew stores a secret before the service gets it, so that no crash leaves it with one that nobody knows.
func renew(file string, set func(secret string) error) error {
	next := file + ".new"
	if !exists(next) {
		if err := atomicfile.Write(next, []byte(strings.ToLower(rand.Text())+"\n"), 0o600); err != nil {
			return err
		}
	}
	secret, err := os.ReadFile(next)
	if err != nil {
		return err
	}
	if err := set(oneLine(string(secret))); err != nil {
		return err
	}
	if err := os.Rename(next, file); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(file))
}

// reconfigure takes the old values from the data, so it also fits data that a restore has brought back.
func (j *job) reconfigure(step *v1.WorkRequest_Tend, values recipe.Values, run func() error) error {
	madeWith, differs := readMadeWith(step.GetDir()), false
	if madeWith == nil {
		madeWith = recipe.Values{}
	}
	for name, value := range j.values {
		if recipe.Uses(step.GetScript(), name) {
			differs = differs || madeWith[name] != value
			values["old_"+name], madeWith[name] = madeWith[name], value
		}
	}
	if !differs {
		return nil
	}
	if err := run(); err != nil {
		return err
	}
	text, err := json.Marshal(madeWith)
	if err != nil {
		return err
	}
	return atomicfile.Write(ownFile(step.GetDir(), madeWithFile), text, 0o600)
}
