package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	// testFiles are taken from the release: tests, their data and support code, the contracts, and
	// the guides and examples, from which users have copied programs and grants.
	testFiles = regexp.MustCompile(`_test\.go$|(^|/)testdata/|\.md$|^(tests|example|docs)/` +
		`|^outboxtest/contract/|^transports/transporttest/|/reporttest/`)
	// ownFiles are taken from the checkout all the same. The driver of the browser stands for a
	// person, who can follow today's pages.
	ownFiles = regexp.MustCompile(`^internal/|^tests/internal/browser/|(^|/)go\.(mod|sum)$`)
)

func ofRelease(file string) bool { return testFiles.MatchString(file) && !ownFiles.MatchString(file) }

// assembly is a directory with the code of the checkout and the tests of the release.
type assembly struct {
	root, checkout string
	theirs         []string // the files of the release
	superseded     []string // the files of the checkout whose place they take
}

// assemble fills the empty directory root. It includes changes that are not committed.
func assemble(root, checkout, release string) (assembly, error) {
	a := assembly{root: root, checkout: checkout}
	commit, err := resolve(checkout, release)
	if err != nil {
		return a, err
	}
	archive, err := git(checkout, "archive", commit)
	if err != nil {
		return a, err
	}
	if err := a.extract(tar.NewReader(bytes.NewReader(archive))); err != nil {
		return a, err
	}
	files, err := git(checkout, "ls-files", "-z", "--deduplicate", "--cached", "--others",
		"--exclude-standard")
	if err != nil {
		return a, err
	}
	for file := range strings.SplitSeq(strings.TrimSuffix(string(files), "\x00"), "\x00") {
		content, err := os.ReadFile(filepath.Join(checkout, file))
		switch {
		case errors.Is(err, fs.ErrNotExist): // deleted, but not in a commit yet
		case err != nil:
			return a, err
		case ofRelease(file):
			a.superseded = append(a.superseded, file)
		default:
			if err := a.write(file, content); err != nil {
				return a, err
			}
		}
	}
	return a, os.Chmod(root, 0o755) // under root, the servers run as another user
}

// resolve returns the object that a tag or a hash names. Any other name, such as HEAD or a branch,
// can move with the code, which would then be checked against its own tests.
func resolve(checkout, release string) (string, error) {
	hash, err := git(checkout, "show-ref", "--verify", "--hash", "refs/tags/"+release)
	if err != nil {
		hash, err = git(checkout, "rev-parse", "--verify", "--end-of-options", release+"^{commit}")
		if err != nil || !bytes.HasPrefix(hash, []byte(release)) {
			return "", fmt.Errorf("release %s: is neither a tag nor the hash of a commit\n"+
				"If the clone is incomplete, run git fetch --unshallow --tags", release)
		}
	}
	return string(bytes.TrimSpace(hash)), nil
}

func (a *assembly) extract(archive *tar.Reader) error {
	for {
		header, err := archive.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if header.Typeflag != tar.TypeReg || !ofRelease(header.Name) {
			continue
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		if err := a.write(header.Name, content); err != nil {
			return err
		}
		a.theirs = append(a.theirs, header.Name)
	}
}

func (a *assembly) write(file string, content []byte) error {
	name := filepath.Join(a.root, file)
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o755) // some are scripts
}

// replaceExcusedFiles takes the excused files from the checkout, or removes them if it has none. A
// file is excused only if its package does not compile with it.
func (a *assembly) replaceExcusedFiles(excuses []excuse) error {
	released := map[string][]byte{}
	for _, e := range excuses {
		if !e.isFile() {
			continue
		}
		file := path.Join(e.dir, e.name)
		if !slices.Contains(a.theirs, file) {
			return fmt.Errorf("%s: is excused, but is no test file of the release", e)
		}
		content, err := os.ReadFile(filepath.Join(a.root, file))
		if err != nil {
			return err
		}
		released[file] = content
		if err := a.replace(file); err != nil {
			return err
		}
	}
	for file, content := range released {
		if err := a.write(file, content); err != nil {
			return err
		}
		if compile(a.root, path.Dir(file)) == nil {
			return fmt.Errorf("%s: is excused, but compiles", file)
		}
		if err := a.replace(file); err != nil {
			return err
		}
	}
	return nil
}

func (a *assembly) replace(file string) error {
	content, err := os.ReadFile(filepath.Join(a.checkout, file))
	if errors.Is(err, fs.ErrNotExist) {
		a.theirs = slices.DeleteFunc(a.theirs, func(other string) bool { return other == file })
		return os.Remove(filepath.Join(a.root, file))
	} else if err != nil {
		return err
	}
	return a.write(file, content)
}

func git(dir string, args ...string) ([]byte, error) {
	command := exec.Command("git", append([]string{"-c", "safe.directory=*", "-C", dir}, args...)...)
	var said bytes.Buffer
	command.Stderr = &said
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, &said)
	}
	return output, nil
}
