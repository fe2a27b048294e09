package kit

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// release is the number of the last release. packaging/build reads it from this line.
const release = "0.9.0"

// packaging/build sets these. Other builds report what the go command has recorded.
var buildVersion, buildCommit, buildDate string

// Version of this binary.
func Version() string {
	if buildVersion != "" {
		return buildVersion
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return versionOf("")
	}
	return versionOf(info.Main.Version)
}

// versionOf a build whose module has this version. As in the packages, only the commit with the release's tag has the
// bare number. Others add their time and hash, so that two builds differ and sort.
func versionOf(module string) string {
	module, dirty := strings.CutSuffix(module, "+dirty")
	version := release + "+devel"
	if module == "v"+release {
		version = release
	} else if m := regexp.MustCompile(`(\d{14})-([0-9a-f]{7})[0-9a-f]{5}$`).FindStringSubmatch(module); m != nil {
		version = release + "+" + m[1] + "." + m[2]
	}
	if dirty {
		version += ".dirty"
	}
	return version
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
