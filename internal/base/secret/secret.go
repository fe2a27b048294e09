// Package secret recognizes secrets by their names and forms, and hides them in texts and messages. A secret with an
// ordinary name and form is not found: files are the safe place for secrets.
package secret

import (
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Hidden stands in the place of a secret.
const Hidden = "HIDDEN-SECRET"

var (
	secretParts = []string{"passw", "passphrase", "secret", "token", "community", "apikey", "privatekey"}
	// Names with these endings say where a secret is, or how it is used.
	plainEndings = []string{"file", "script", "path", "dir", "url", "timeout"}
	separators   = strings.NewReplacer("_", "", "-", "")
)

// Name reports whether a parameter, attribute or variable of this name holds a secret.
func Name(name string) bool {
	name = strings.ToLower(name)
	if last := name[strings.LastIndexAny(name, "_-")+1:]; last == "pass" || last == "pin" || last == "pwd" {
		return name != "pwd" // alone it is the working directory
	}
	name = separators.Replace(name)
	return slices.ContainsFunc(secretParts, func(part string) bool { return strings.Contains(name, part) }) &&
		!slices.ContainsFunc(plainEndings, func(end string) bool { return strings.HasSuffix(name, end) }) &&
		!strings.HasPrefix(name, "identity")
}

var (
	// assignment is "NAME=" or "--name ", perhaps behind the quote that also ends its value.
	assignment = regexp.MustCompile(`(["']?)(?:([\w-]+)=|--([\w-]+) +)`)
	// shellWord may have escaped quotes, as it has in a log.
	shellWord = regexp.MustCompile(`^(?:\\"[^"\n]*"|"(?:\\.|[^"\\\n])*"|'[^'\n]*'|(?:\\[^"\n]|[^\s"'\\])+)`)
	userinfo  = regexp.MustCompile(`(://[^\s/:@]*:)[^\s/]+@`)
	token     = regexp.MustCompile(`\b(?:hfa-|holdfast-(?:join|site)-\d+\.)[\w-]{40,}` +
		`|(?i:HFRK1(?:-[0-9A-Z]{8})+)` +
		`|-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]*(?:-----END [A-Z ]*PRIVATE KEY-----)?`)
)

// InText hides the secrets in a command line, a list of variables or a log: values of secret names, passwords in
// addresses, Holdfast's tokens and private keys. Quotes stay balanced.
func InText(text string) string {
	if !strings.ContainsAny(text, "=-@") {
		return text
	}
	text = userinfo.ReplaceAllString(token.ReplaceAllString(text, Hidden), "${1}"+Hidden+"@")
	var out strings.Builder
	done := 0
	for _, at := range assignment.FindAllStringSubmatchIndex(text, -1) {
		quote, name, rest := text[at[2]:at[3]], text[max(at[4], at[6]):max(at[5], at[7])], text[at[1]:]
		if at[0] < done || !Name(name) {
			continue
		}
		length := len(shellWord.FindString(rest))
		if end := strings.IndexAny(rest, quote+"\n"); quote != "" && end > length && rest[end] != '\n' {
			length = end
		}
		if length > 0 {
			out.WriteString(text[done:at[1]] + Hidden)
			done = at[1] + length
		}
	}
	return out.String() + text[done:]
}

// inAddress hides all of a webhook's address behind the server: chat services put their keys there.
func inAddress(address string) string {
	u, err := url.Parse(address)
	switch {
	case err != nil:
		return Hidden
	case u.User == nil && u.RequestURI() == "/":
		return address
	}
	return u.Scheme + "://" + u.Host + "/" + Hidden
}

// CheckFile returns an error if every user may read a file that holds a secret.
func CheckFile(path string) error {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o004 != 0 {
		return fmt.Errorf("%s holds a secret, and every user may read it: chmod 600 %[1]s", path)
	}
	return nil
}
