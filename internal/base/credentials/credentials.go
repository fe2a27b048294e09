// Package credentials reads files with secrets as people write them: for a shell, or for the tools of a cloud. No error
// quotes a value.
package credentials

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"
)

const mostBytes = 64 << 10

// ReadFile returns the text of a file that others may not read.
func ReadFile(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Mode()&0o007 != 0 {
		return "", fmt.Errorf("every user may use %s: run chmod 600 %[1]s", file)
	}
	text, err := io.ReadAll(io.LimitReader(f, mostBytes+1))
	if len(text) > mostBytes {
		return "", fmt.Errorf("%s has more than 64 KiB", file)
	}
	return string(text), err
}

// A Line is one that is neither empty nor a comment.
type Line struct {
	Number int
	Text   string
}

// Lines of a text, without the blanks at their ends.
func Lines(text string) (lines []Line, _ error) {
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return nil, errors.New("it is not UTF-8: save it as that, and not as UTF-16")
	}
	for i, text := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		if text = strings.TrimSpace(text); text != "" && text[0] != '#' && text[0] != ';' {
			lines = append(lines, Line{i + 1, text})
		}
	}
	return lines, nil
}

// Parse sets fields from the lines NAME=VALUE of one profile. A name may have any case, and a prefix such as "aws_".
func Parse(text, prefix string, fields map[string]*string) error {
	lines, err := Lines(text)
	if err != nil {
		return err
	}
	isStray := func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }
	for i, l := range lines {
		if i == 0 && strings.HasPrefix(l.Text, "[") {
			continue
		}
		name, value, _ := strings.Cut(strings.TrimPrefix(l.Text, "export "), "=")
		field := fields[strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), prefix)]
		value = strings.Trim(strings.TrimSpace(value), `"'`)
		switch {
		case strings.HasPrefix(l.Text, "["):
			return fmt.Errorf("line %d begins a second profile: keep only the one for Holdfast", l.Number)
		case field == nil:
			return fmt.Errorf("line %d sets nothing that Holdfast knows", l.Number)
		case *field != "":
			return fmt.Errorf("line %d sets a value for the second time", l.Number)
		case strings.ContainsFunc(value, isStray):
			return fmt.Errorf("the value in line %d has a blank, a typographic quote or another stray character",
				l.Number)
		}
		*field = value
	}
	return nil
}

// Endpoint returns nil unless the text is the address of a web server, without a user or a query.
func Endpoint(text string) *url.URL {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil ||
		u.RawQuery != "" {
		return nil
	}
	return u
}
