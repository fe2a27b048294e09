package host

import (
	"debug/elf"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file looks for shared libraries where ld.so(8) does. It does not run ldd, which may run code of the program, and
// would do that as root. In doubt a library counts as found.

const loaderCache = "/etc/ld.so.cache"

// systemLibraries match the directories that loaders know by themselves.
var systemLibraries = []string{"/lib", "/usr/lib", "/lib64", "/usr/lib64", "/lib/*-linux-*", "/usr/lib/*-linux-*"}

// A linkedFile is a program or a shared library.
type linkedFile struct {
	path    string
	machine elf.Machine
	needs   []string
	// dirs are those that it and the files that have led to it name for their libraries.
	dirs []string
}

// readLinked returns nil for a file that is no ELF file.
func readLinked(path string) *linkedFile {
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() {
		return nil
	}
	f, err := elf.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	file := &linkedFile{path: path, machine: f.Machine}
	file.needs, _ = f.ImportedLibraries() // a static program has none
	origin := filepath.Dir(path)
	expand := strings.NewReplacer("$ORIGIN", origin, "${ORIGIN}", origin)
	for _, tag := range []elf.DynTag{elf.DT_RPATH, elf.DT_RUNPATH} {
		lists, _ := f.DynString(tag)
		for _, list := range lists {
			file.dirs = append(file.dirs, filepath.SplitList(expand.Replace(list))...)
		}
	}
	return file
}

// A loader knows where this machine has libraries.
type loader struct {
	// cached are the strings of ld.so.cache. In each of its formats, the paths are among them.
	cached []string
	dirs   []string
}

// systemLoader returns nil on a machine whose loader is not glibc's.
func systemLoader() *loader {
	cache, err := os.ReadFile(loaderCache)
	if err != nil {
		return nil
	}
	l := &loader{cached: strings.FieldsFunc(string(cache), func(r rune) bool { return r == 0 })}
	for _, pattern := range systemLibraries {
		dirs, _ := filepath.Glob(pattern)
		l.dirs = append(l.dirs, dirs...)
	}
	return l
}

// places at which a file may find a library.
func (l *loader) places(name string, user *linkedFile) (all []string) {
	if strings.Contains(name, "/") {
		return []string{name}
	}
	for _, dir := range user.dirs {
		all = append(all, dir+"/"+name) // not Join: ".." may follow a symbolic link
	}
	for _, path := range l.cached {
		if filepath.IsAbs(path) && filepath.Base(path) == name {
			all = append(all, path)
		}
	}
	for _, dir := range l.dirs {
		all = append(all, filepath.Join(dir, name))
	}
	return all
}

// libraries looks for those that a program is linked with, and for theirs.
func (d *Findings) libraries(what, program string, in Invocation) {
	first, l := readLinked(FollowLinks(program)), systemLoader()
	if first == nil || l == nil {
		return
	}
	for _, entry := range in.Env {
		if list, is := strings.CutPrefix(entry, "LD_LIBRARY_PATH="); is {
			first.dirs = append(filepath.SplitList(list), first.dirs...)
		}
	}
	unknown := func(path string) bool {
		return !filepath.IsAbs(path) || strings.Contains(path, "$") || d.maker(filepath.Clean(path), in) != ""
	}
	sought := map[string]bool{}
	for queue := []*linkedFile{first}; len(queue) > 0; queue = queue[1:] {
		user := queue[0]
		for _, name := range user.needs {
			if sought[name] {
				continue
			}
			sought[name] = true
			places := l.places(name, user)
			switch library := firstLibrary(places, user); {
			case library != nil:
				queue = append(queue, library)
			case slices.ContainsFunc(places, unknown):
				d.Unchecked("the library %s, which may be there only at the start", name)
			default:
				d.Fails("%s: the library %s is missing, which %s needs", what, name, user.path)
			}
		}
	}
}

func firstLibrary(places []string, user *linkedFile) *linkedFile {
	for _, path := range places {
		if library := readLinked(path); library != nil && library.machine == user.machine {
			library.dirs = append(library.dirs, user.dirs...)
			return library
		}
	}
	return nil
}
