package browser

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/testbin"
)

// axe-core checks the accessibility of a page. Only [FetchAxe] downloads it; tests never do.
// For another version, set the integrity that `npm view axe-core dist.integrity` prints.
const (
	axeFile      = "axe-core-4.14.1.tgz"
	axeURL       = "https://registry.npmjs.org/axe-core/-/" + axeFile
	axeIntegrity = "FHfa+lmNjQZfJz1q8wKqIDwC6DExcHt/pkjNQb09a3NPjCKg2rhu5qb2S4r76ASyFNNtuFooJpZe37OgudVGtQ=="
)

// AxeEnv names the environment variable with the path of the axe-core package, for machines that
// cannot download it.
const AxeEnv = "OUTBOX_AXE"

// axeScript returns the script of axe-core.
var axeScript = sync.OnceValues(func() (string, error) {
	packed, err := readPackage(axePath())
	if err != nil {
		return "", fmt.Errorf("browser: %w; run `make setup`, or set %s to a copy of %s", err, AxeEnv, axeURL)
	}
	return extract(packed, "package/axe.min.js")
})

func axePath() string {
	return cmp.Or(os.Getenv(AxeEnv), filepath.Join(filepath.Dir(testbin.Unpacked("axe")), axeFile))
}

// FetchAxe downloads axe-core into the cache folder unless it is there, and returns its path.
func FetchAxe() (string, error) {
	file := axePath()
	if _, err := readPackage(file); err == nil || os.Getenv(AxeEnv) != "" {
		return file, err
	}
	packed, err := download(axeURL)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return "", err
	}
	return file, os.WriteFile(file, packed, 0o644)
}

func readPackage(file string) ([]byte, error) {
	packed, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return packed, verify(packed, file)
}

func download(url string) ([]byte, error) {
	client := http.Client{Timeout: time.Minute}
	defer client.CloseIdleConnections()
	answer, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", url, answer.Status)
	}
	packed, err := io.ReadAll(answer.Body)
	if err != nil {
		return nil, err
	}
	return packed, verify(packed, url)
}

func verify(packed []byte, from string) error {
	sum := sha512.Sum512(packed)
	if base64.StdEncoding.EncodeToString(sum[:]) != axeIntegrity {
		return fmt.Errorf("%s is not the expected %s", from, axeFile)
	}
	return nil
}

// extract returns a file of a .tgz archive.
func extract(packed []byte, name string) (string, error) {
	unzipped, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return "", err
	}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return "", fmt.Errorf("browser: %s has no %s", axeFile, name)
		}
		if err != nil {
			return "", err
		}
		if header.Name == name {
			text, err := io.ReadAll(archive)
			return string(text), err
		}
	}
}
