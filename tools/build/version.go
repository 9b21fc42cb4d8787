package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// sourceVersion returns the version of the clone. Without git, it returns a version that increases with time, because
// an upgrade skips the nodes that have the same version.
func (b *builder) sourceVersion(ctx context.Context, now time.Time) string {
	version, err := repository(b.root).version(ctx)
	if err != nil {
		version = "0.0.0-unknown." + now.UTC().Format("20060102150405")
		b.printf("warning: using the version %s, because git cannot describe this clone: %v; set another with --version", version, err)
	}
	return version
}

// repository is the top directory of a git repository.
type repository string

func (r repository) git(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = string(r)
	output, err := cmd.Output()
	return strings.TrimSpace(string(output)), err
}

func (r repository) succeeds(ctx context.Context, args ...string) bool {
	_, err := r.git(ctx, args...)
	return err == nil
}

// version returns the output of tools/release/version, which needs a shell. A test compares the two.
func (r repository) version(ctx context.Context) (string, error) {
	if _, err := os.Stat(filepath.Join(string(r), ".git")); err != nil {
		return "", err
	}
	commit, err := r.git(ctx, "rev-parse", "--verify", "HEAD")
	if err != nil {
		return "", err
	}
	base, distance, err := r.nearestRelease(ctx)
	if err != nil {
		return "", err
	}
	dirty := ""
	if !r.succeeds(ctx, "diff", "--quiet", "HEAD") {
		dirty = ".dirty"
	}
	if distance == 0 && dirty == "" {
		return base, nil
	}
	return fmt.Sprintf("%s.%d.g%.8s%s", nextPrerelease(base), distance, commit, dirty), nil
}

// nearestRelease returns the version of the nearest tag or line of RELEASES, and the number of commits since then.
func (r repository) nearestRelease(ctx context.Context) (version string, distance int, _ error) {
	tag, _ := r.git(ctx, "describe", "--tags", "--abbrev=0", "--match", "v[0-9]*.[0-9]*.[0-9]*", "HEAD") // fails without a tag
	version = strings.TrimPrefix(tag, "v")
	distance, err := r.commitsSince(ctx, tag)
	if err != nil {
		return "", 0, err
	}
	releases, _ := os.ReadFile(filepath.Join(string(r), "RELEASES")) // the tags suffice
	for line := range strings.Lines(string(releases)) {
		fields := strings.Fields(line)
		if len(fields) != 3 || strings.HasPrefix(line, "#") {
			continue
		}
		// A release that a shallow clone is missing is older than all of the clone's commits.
		id := fields[0]
		if r.succeeds(ctx, "cat-file", "-e", id) && !r.succeeds(ctx, "merge-base", "--is-ancestor", id, "HEAD") {
			continue
		}
		count, err := r.commitsSince(ctx, id)
		if err != nil {
			return "", 0, err
		}
		if count <= distance {
			version, distance = fields[2], count
		}
	}
	return version, distance, nil
}

// commitsSince counts all commits if base is empty or missing.
func (r repository) commitsSince(ctx context.Context, base string) (int, error) {
	args := []string{"rev-list", "--count", "--ignore-missing", "HEAD"}
	if base != "" {
		args = append(args, "^"+base)
	}
	count, err := r.git(ctx, args...)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(count)
}

// nextPrerelease returns the start of the versions of the commits after a release.
func nextPrerelease(release string) string {
	if release == "" {
		return "0.1.0-dev"
	}
	if strings.Contains(release, "-") {
		return release
	}
	i := strings.LastIndex(release, ".") + 1
	patch, _ := strconv.Atoi(release[i:])
	return fmt.Sprintf("%s%d-dev", release[:i], patch+1)
}
