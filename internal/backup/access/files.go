package access

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/s3"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/credentials"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

const keyPrefix = "AGE-SECRET-KEY-1"

func readKey(file string) (*repo.Key, error) {
	if strings.Contains(strings.ToUpper(file), keyPrefix) {
		return nil, failure.Usage("--key-file takes the name of a file, and not the key itself")
	}
	text, err := credentials.ReadFile(file)
	if err != nil {
		return nil, failure.Usage("the key of the backups can't be read: %v", err).
			Then("copy the repository's key file there, or name it with --key-file")
	}
	key, err := parseKey(text)
	if err != nil {
		return nil, failure.Usage("%s: %v", file, err)
	}
	return key, nil
}

// parseKey also takes a key that somebody has typed from paper: in small letters, or in groups.
func parseKey(text string) (*repo.Key, error) {
	lines, err := credentials.Lines(text)
	if err != nil {
		return nil, err
	}
	word := ""
	for _, l := range lines {
		word += strings.ToUpper(strings.Join(strings.Fields(l.Text), ""))
	}
	if !strings.HasPrefix(word, keyPrefix) || strings.Count(word, keyPrefix) > 1 {
		return nil, fmt.Errorf("it must have one key, which begins with %s", keyPrefix)
	}
	return repo.ParseKey(word)
}

// writeNewKey never replaces a file.
func writeNewKey(file string) error {
	key, err := repo.NewKey()
	if err != nil {
		return err
	}
	if err := makeDir(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "# The key of Holdfast backups. Without it, nobody can restore them.\n%s\n", key)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	return atomicfile.SyncDir(filepath.Dir(file))
}

func readCredentials(file string) (s3.Options, error) {
	const next = "write a file with the lines endpoint_url=…, aws_access_key_id=… and aws_secret_access_key=…, " +
		"and name it with --credentials-file"
	text, err := credentials.ReadFile(file)
	if err != nil {
		return s3.Options{}, failure.Usage("the credentials for the bucket can't be read: %v", err).Then(next)
	}
	options, err := parseCredentials(text)
	if err != nil {
		return options, failure.Usage("%s: %v", file, err).Then(next)
	}
	return options, nil
}

// parseCredentials takes one profile as the AWS tools write it, or their variables as a shell sets them.
func parseCredentials(text string) (o s3.Options, _ error) {
	endpoint := ""
	fields := map[string]*string{
		"endpoint_url": &endpoint, "region": &o.Region, "default_region": &o.Region,
		"access_key_id": &o.KeyID, "secret_access_key": &o.Secret, "session_token": &o.Token,
	}
	if err := credentials.Parse(text, "aws_", fields); err != nil {
		return o, err
	}
	if o.KeyID == "" || o.Secret == "" || endpoint == "" {
		return o, errors.New("it needs endpoint_url, aws_access_key_id and aws_secret_access_key")
	}
	if o.Endpoint = credentials.Endpoint(endpoint); o.Endpoint == nil || cmp.Or(o.Endpoint.Path, "/") != "/" {
		return o, errors.New("endpoint_url must be like https://s3.example.org:9000, without a user or a bucket")
	}
	return o, nil
}
