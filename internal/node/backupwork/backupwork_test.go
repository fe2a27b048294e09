//go:build linux

package backupwork

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyTheLastWordIsASuccess(t *testing.T) {
	const progress = `{"Progress":"half"}` + "\n"
	for reports, want := range map[string]string{
		progress + `{"Done":true}`:                  "<nil>",
		progress + `{"Failure":{"Message":"full"}}`: "full",
		progress + `{"Done":tr`:                     "without a result",
		progress:                                    "without a result",
	} {
		shown := ""
		_, err := follow(strings.NewReader(reports), func(text string) { shown = text }).outcome(nil)
		if shown != "half" || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s shows %q, and gives %v", reports, shown, err)
		}
	}
}
