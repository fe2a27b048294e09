package access

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/dev/s3fake"
)

const (
	key     = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"
	profile = "endpoint_url=https://s3.example.org\naws_access_key_id=ID\naws_secret_access_key=hush/+=\n"
)

// says checks an error. Empty words stand for none.
func says(t *testing.T, input string, err error, words string) {
	t.Helper()
	text := fmt.Sprint(err)
	if (err == nil) != (words == "") || !strings.Contains(text, words) || strings.Contains(text, "hush") ||
		strings.Contains(text, key[20:30]) {
		t.Errorf("%q gives %v, instead of %q", input, err, words)
	}
}

func TestKeyFiles(t *testing.T) {
	for text, words := range map[string]string{
		"\ufeff# mine\r\n" + key + "\r\n":             "",
		strings.ToLower(key):                          "",
		key[:30] + " " + key[30:50] + "\n" + key[50:]: "",
		"":                   "must have one key",
		key + "\n" + key:     "must have one key",
		key[:len(key)-1]:     "wrong or missing character",
		"\xff\xfeA\x00G\x00": "UTF-16",
	} {
		_, err := parseKey(text)
		says(t, text, err, words)
	}
}

func TestCredentialFiles(t *testing.T) {
	for text, words := range map[string]string{
		"\ufeff[default]\r\n" + strings.NewReplacer("\n", "\r\n", "d=", "d = ").Replace(profile):             "",
		"export AWS_ENDPOINT_URL=s3.example.org/\nAWS_ACCESS_KEY_ID='ID'\nAWS_SECRET_ACCESS_KEY=\"hush/+=\"": "",
		profile + "[other]\n": "second profile",
		profile + "hush\n":    "line 4 sets nothing",
		profile + profile:     "second time",
		profile[:20]:          "it needs",
		strings.Replace(profile, "hush", "“hush", 1):     "typographic",
		strings.Replace(profile, "//", "//ID:hush@", 1):  "without a user",
		strings.Replace(profile, ".org", ".org/shop", 1): "or a bucket",
	} {
		o, err := parseCredentials(text)
		if says(t, text, err, words); err == nil && (o.Secret != "hush/+=" || o.Endpoint.Scheme != "https") {
			t.Errorf("%q reads as %+v", text, o)
		}
	}
}

func TestAddresses(t *testing.T) {
	for text, words := range map[string]string{
		"S3://bucket/a/b/": "", "s3://bucket": "", "file:///mnt/b": "", "backups": "",
		"s3://ID:hush@bucket/a": "name of a bucket", "s3://Bucket": "small letters", "s3://bucket/a/../b": "dots",
		"https://ID:hush@host/b": "a directory", "s3:bucket": "s3://BUCKET", "": "a directory",
	} {
		_, err := parseAddress(text)
		says(t, text, err, words)
	}
}

func TestInitAndOpen(t *testing.T) {
	dir, fake := t.TempDir(), s3fake.Start(t, false)
	file := filepath.Join(dir, "credentials")
	if err := os.WriteFile(file, []byte(fake.Credentials()), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, address := range []string{filepath.Join(dir, "repository"), "s3://" + s3fake.Bucket + "/shop"} {
		p := Place{Address: address, KeyFile: filepath.Join(dir, "key"), CredentialsFile: file}
		_, err := p.Open(t.Context(), repo.Options{})
		says(t, address, err, []string{"key of the backups can't be read", "there is no repository"}[i])
		madeKey, err := p.Init(t.Context(), 0)
		if says(t, address, err, ""); madeKey != (i == 0) {
			t.Errorf("a new key: %t", madeKey)
		}
		_, err = p.Open(t.Context(), repo.Options{})
		says(t, address, err, "")
		p.KeyFile += "2"
		madeKey, err = p.Init(t.Context(), 0)
		if says(t, address, err, "already"); madeKey {
			t.Error("a refusal has made a key")
		}
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	_, err := readCredentials(file)
	says(t, file, err, "chmod 600")
}

func FuzzParsers(f *testing.F) {
	for _, seed := range []string{key, profile, "s3://bucket/a"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseKey(text)
		if o, err := parseCredentials(text); err == nil && (o.Endpoint.Host == "" || o.Secret == "") {
			t.Errorf("it accepts %+v", o)
		}
		if a, err := parseAddress(text); err == nil && a.bucket != "" {
			if again, _ := parseAddress(a.String()); again != a {
				t.Errorf("%+v reads again as %+v", a, again)
			}
		}
	})
}
