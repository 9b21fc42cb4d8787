package pack

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// Program packs the main package goPackage, such as "./integration/slowserver", as an image that contains only that
// static binary, at /NAME, as its entry point. The go command runs every time, so the archive is never older than the
// source.
func Program(ctx context.Context, cacheDir, ref, goPackage string) (string, error) {
	return Server(ctx, cacheDir, ref, goPackage)
}

// Server is [Program] for an image that exposes the given TCP ports.
func Server(ctx context.Context, cacheDir, ref, goPackage string, ports ...int) (string, error) {
	return withBinary(ctx, cacheDir, goPackage, func(binary string) (string, error) {
		return executable(cacheDir, ref, binary, ports, nil)
	})
}

// Release is [Server] for an image that has its reference as a label, so that each tag has its own digest.
func Release(ctx context.Context, cacheDir, ref, goPackage string, ports ...int) (string, error) {
	return withBinary(ctx, cacheDir, goPackage, func(binary string) (string, error) {
		return executable(cacheDir, ref, binary, ports, map[string]string{"org.opencontainers.image.ref.name": ref})
	})
}

// withBinary builds a Go package in a temporary directory, and returns the archive that packBinary creates from it.
func withBinary(ctx context.Context, cacheDir, goPackage string, packBinary func(string) (string, error)) (string, error) {
	if err := os.MkdirAll(cacheDir, 0o755); err != nil {
		return "", err
	}
	work, err := os.MkdirTemp(cacheDir, ".building-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	binary := filepath.Join(work, path.Base(goPackage))
	if err := build(ctx, binary, goPackage); err != nil {
		return "", fmt.Errorf("pack %s: %w", goPackage, err)
	}
	return packBinary(binary)
}

// Executable is [Program] for a static binary that is already built. It must be the only file in its
// directory.
func Executable(cacheDir, ref, binary string) (string, error) {
	return executable(cacheDir, ref, binary, nil, nil)
}

func executable(cacheDir, ref, binary string, ports []int, labels map[string]string) (string, error) {
	sum, err := digest(binary)
	if err != nil {
		return "", err
	}
	image := Image{Name: ref, Files: accounts(), Config: v1.Config{
		Entrypoint:   []string{"/" + filepath.Base(binary)},
		Env:          []string{binPath},
		ExposedPorts: make(map[string]struct{}),
		Labels:       labels,
	}}
	for _, port := range ports {
		image.Config.ExposedPorts[fmt.Sprint(port, "/tcp")] = struct{}{}
	}
	return cached(cacheDir, image, []any{image, sum}, func(work string) ([]v1.Layer, error) {
		members, err := tree(filepath.Dir(binary))
		if err != nil {
			return nil, err
		}
		program, err := layer(work, "program", append(members, entries(image.Files)...))
		return []v1.Layer{program}, err
	})
}

func build(ctx context.Context, binary, goPackage string) error {
	cmd := command(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", binary, goPackage)
	cmd.Dir = filepath.Dir(filepath.Dir(DefaultCache())) // within the module
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0")
	_, err := output(cmd)
	return err
}

func digest(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}
