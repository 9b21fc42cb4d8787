package main

import (
	"bytes"
	"cmp"
	"context"
	"debug/elf"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"

	"github.com/muster/muster/internal/programs"
)

const (
	runcModule   = "github.com/opencontainers/runc"
	runcReleases = "https://" + runcModule + "/releases/download"
	// responseTimeout limits the wait for a response's header, and downloadTimeout the entire download of one file.
	responseTimeout = 30 * time.Second
	downloadTimeout = 10 * time.Minute
	maxDownload     = 64 << 20
)

// runcRelease is the version of runc that cmd/runtime/go.mod selects.
type runcRelease struct {
	// version has the prefix v.
	version string
	// keys are the maintainers' keys from the module, which go.sum authenticates.
	keys openpgp.EntityList
}

// stageRunc adds runc's static release binaries to the servers' programs. Without one, servers use their own runc.
func (b *builder) stageRunc(ctx context.Context) error {
	if len(b.arches) == 0 || b.runcURL == none {
		return nil
	}
	release, err := b.loadRuncRelease(ctx)
	if err != nil {
		return fmt.Errorf("load runc's release keys: %w", err)
	}
	for _, arch := range b.arches {
		b.printf("Downloading runc %s for linux/%s", release.version, arch)
		path := filepath.Join(programs.ServerDir(arch), programs.Runc)
		binary, err := release.download(ctx, cmp.Or(b.runcURL, runcReleases), arch)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			// An earlier build has verified the signature of its copy.
			binary, _ = os.ReadFile(filepath.Join(b.prefix, path))
			if release.checkBinary(binary, arch) != nil {
				b.printf("warning: %v\nNew %s servers will use their distribution's runc, which may be missing security fixes. "+
					"To avoid that, run this command again later, or specify a mirror with --runc-url.", err, arch)
				continue
			}
			b.printf("warning: keeping the runc of the previous build: %v", err)
		}
		if err := os.MkdirAll(filepath.Join(b.staging, programs.ServerDir(arch)), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(b.staging, path), binary, 0o755); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) loadRuncRelease(ctx context.Context) (runcRelease, error) {
	output, err := b.goOutput(ctx, thisComputer(), "cmd/runtime", "mod", "download", "-json", runcModule)
	var module struct{ Version, Dir, Error string }
	if invalid := json.Unmarshal([]byte(output), &module); err != nil || invalid != nil {
		return runcRelease{}, fmt.Errorf("%w%s", cmp.Or(err, invalid), module.Error)
	}
	keyring, err := os.ReadFile(filepath.Join(module.Dir, "runc.keyring"))
	if err != nil {
		return runcRelease{}, err
	}
	keys, err := parseKeyring(keyring)
	return runcRelease{module.Version, keys}, err
}

// parseKeyring reads every armored block. The library reads only the first.
func parseKeyring(text []byte) (keys openpgp.EntityList, _ error) {
	blocks := bytes.SplitAfter(text, []byte("-----END PGP PUBLIC KEY BLOCK-----"))
	for _, block := range blocks[:len(blocks)-1] {
		more, err := openpgp.ReadArmoredKeyRing(bytes.NewReader(block))
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	return keys, nil
}

// download returns the verified binary for an architecture.
func (r runcRelease) download(ctx context.Context, base, arch string) ([]byte, error) {
	url := base + "/" + r.version + "/runc." + arch
	signature, err := get(ctx, url+".asc")
	if err != nil {
		return nil, fmt.Errorf("download runc: %w", err)
	}
	binary, err := get(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("download runc: %w", err)
	}
	if err := r.checkSignature(binary, signature); err != nil {
		return nil, fmt.Errorf("the downloaded runc.%s has no valid signature by runc's maintainers: %w", arch, err)
	}
	return binary, r.checkBinary(binary, arch)
}

// checkSignature accepts a key that has expired, because the keyring is as old as the release, and is never renewed.
func (r runcRelease) checkSignature(content, signature []byte) error {
	_, err := openpgp.CheckArmoredDetachedSignature(r.keys, bytes.NewReader(content), bytes.NewReader(signature), nil)
	if errors.Is(err, pgperrors.ErrKeyExpired) {
		return nil
	}
	return err
}

// checkBinary rejects another file that the maintainers have signed, such as an older release. runc embeds its file
// VERSION, which ends with a newline.
func (r runcRelease) checkBinary(binary []byte, arch string) error {
	machine := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[arch]
	header, err := elf.NewFile(bytes.NewReader(binary))
	hasVersion := bytes.Contains(binary, []byte(strings.TrimPrefix(r.version, "v")+"\n"))
	if err != nil || header.Machine != machine || !hasVersion {
		return fmt.Errorf("the downloaded file is not runc %s for %s", r.version, arch)
	}
	return nil
}

func get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: responseTimeout, ResponseHeaderTimeout: responseTimeout}
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport, Timeout: downloadTimeout}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: status %d", request.URL.Redacted(), response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxDownload))
}
