package kit

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
)

// packaging/build sets these. Other builds report what the go command has recorded.
var buildVersion, buildCommit, buildDate string

// Version of this binary.
func Version() string {
	if buildVersion != "" {
		return buildVersion
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	if commit := buildSetting("vcs.revision"); commit != "" {
		return fmt.Sprintf("devel-%.12s", commit)
	}
	return "devel"
}

// LongVersion is what --version prints. The date is the commit's, so that a build can be reproduced.
func LongVersion() string {
	return fmt.Sprintf("%s (commit %.12s, date %s, %s %s/%s)", Version(),
		cmp.Or(buildCommit, buildSetting("vcs.revision"), "unknown"),
		cmp.Or(buildDate, buildSetting("vcs.time"), "unknown"), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func buildSetting(key string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == key {
				return s.Value
			}
		}
	}
	return ""
}
