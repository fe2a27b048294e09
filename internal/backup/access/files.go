package access

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/s3"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

const (
	mostFileBytes = 64 << 10
	keyPrefix     = "AGE-SECRET-KEY-1"
)

// readSecret returns the text of a file that others may not read.
func readSecret(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Mode()&0o007 != 0 {
		return "", fmt.Errorf("every user may use %s: run chmod 600 %[1]s", file)
	}
	text, err := io.ReadAll(io.LimitReader(f, mostFileBytes+1))
	if len(text) > mostFileBytes {
		return "", fmt.Errorf("%s has more than 64 KiB", file)
	}
	return string(text), err
}

// A line is one that is neither empty nor a comment.
type line struct {
	number int
	text   string
}

func linesOf(text string) (lines []line, _ error) {
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return nil, errors.New("it is not UTF-8: save it as that, and not as UTF-16")
	}
	for i, text := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		if text = strings.TrimSpace(text); text != "" && text[0] != '#' && text[0] != ';' {
			lines = append(lines, line{i + 1, text})
		}
	}
	return lines, nil
}

func readKey(file string) (*repo.Key, error) {
	if strings.Contains(strings.ToUpper(file), keyPrefix) {
		return nil, failure.Usage("--key-file takes the name of a file, and not the key itself")
	}
	text, err := readSecret(file)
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
	lines, err := linesOf(text)
	if err != nil {
		return nil, err
	}
	word := ""
	for _, l := range lines {
		word += strings.ToUpper(strings.Join(strings.Fields(l.text), ""))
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
	text, err := readSecret(file)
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
	lines, err := linesOf(text)
	if err != nil {
		return o, err
	}
	endpoint := ""
	fields := map[string]*string{
		"endpoint_url": &endpoint, "region": &o.Region, "default_region": &o.Region,
		"access_key_id": &o.KeyID, "secret_access_key": &o.Secret, "session_token": &o.Token,
	}
	for i, l := range lines {
		if i == 0 && strings.HasPrefix(l.text, "[") {
			continue
		}
		name, value, _ := strings.Cut(strings.TrimPrefix(l.text, "export "), "=")
		field := fields[strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), "aws_")]
		value = strings.Trim(strings.TrimSpace(value), `"'`)
		switch {
		case strings.HasPrefix(l.text, "["):
			return o, fmt.Errorf("line %d begins a second profile: keep only the one for the backups", l.number)
		case field == nil:
			return o, fmt.Errorf("line %d sets nothing that Holdfast knows", l.number)
		case *field != "":
			return o, fmt.Errorf("line %d sets a value for the second time", l.number)
		case strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }):
			return o, fmt.Errorf("the value in line %d has a blank, a typographic quote or another stray character",
				l.number)
		}
		*field = value
	}
	if o.KeyID == "" || o.Secret == "" || endpoint == "" {
		return o, errors.New("it needs endpoint_url, aws_access_key_id and aws_secret_access_key")
	}
	o.Endpoint, err = parseEndpoint(endpoint)
	return o, err
}

func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil ||
		cmp.Or(u.Path, "/") != "/" || u.RawQuery != "" {
		return nil, errors.New("endpoint_url must be like https://s3.example.org:9000, without a user or a bucket")
	}
	return u, nil
}
