package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/lazyregexp"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// volumeRoot is the directory of a volume's snapshot that has its files.
const volumeRoot = "/_data"

// noSubfolder matches restic's error for a path after a snapshot's ID.
var noSubfolder = lazyregexp.New(`^path _data.*: not (found|a directory)`)

// snapshotTree implements Tree.
type snapshotTree struct {
	repo *repository
	id   string
}

// Browse implements browser.
func (p *Program) Browse(ctx context.Context, r *nodepb.Repository, id string) (tree Tree, _ error) {
	if err := validateID(id); err != nil {
		return nil, err
	}
	err := p.read(r, func(repo *repository) error {
		tree = snapshotTree{repo, id}
		return repo.probeBackup(ctx, id)
	})
	return tree, err
}

// treeNode is an entry in the output of "restic ls", or of "restic cat tree".
type treeNode struct {
	// Path is set only by ls, and LinkTarget only by cat. The latter escapes Name like a Go string.
	Path       string      `json:"path"`
	Name       string      `json:"name"`
	LinkTarget string      `json:"linktarget"`
	Mode       fs.FileMode `json:"mode"`
	Size       int64       `json:"size"`
	UID        uint32      `json:"uid"`
	GID        uint32      `json:"gid"`
	ModifiedAt time.Time   `json:"mtime"`
}

func (n treeNode) file(name string) *nodepb.BackupFile {
	return &nodepb.BackupFile{
		Path: strings.ToValidUTF8(name, "\uFFFD"), Mode: uint32(n.Mode), SizeBytes: n.Size, Uid: n.UID, Gid: n.GID,
		ModifiedAt: timestamppb.New(n.ModifiedAt), LinkTarget: n.LinkTarget,
	}
}

// List implements Tree. Only "cat tree" has the targets of links, but it needs a process for each directory.
func (t snapshotTree) List(ctx context.Context, dir string, recursive bool, each func(*nodepb.BackupFile) error) error {
	args, decode := []string{"cat", "--no-lock", "tree"}, decodeTree
	if recursive {
		args, decode = []string{"ls", "--no-lock", "--recursive"}, decodeListing
	}
	err := t.stream(ctx, append(args, t.id+":"+path.Join(volumeRoot, dir)), func(out io.Reader) error { return decode(out, dir, each) })
	if err != nil && noSubfolder.MatchString(err.Error()) {
		return ErrNoDirectory
	}
	return err
}

// Dump implements Tree.
func (t snapshotTree) Dump(ctx context.Context, name string, w io.Writer) error {
	return t.stream(ctx, []string{"dump", "--no-lock", "--", t.id + ":" + volumeRoot, name}, func(out io.Reader) error {
		_, err := io.Copy(w, out)
		return err
	})
}

func (t snapshotTree) stream(ctx context.Context, args []string, read func(io.Reader) error) error {
	return t.repo.run(ctx, command{args: args, stdout: read, background: true, streams: true})
}

// decodeTree reads the output of "restic cat tree", which is {"nodes":[…]}, one entry at a time.
func decodeTree(out io.Reader, dir string, each func(*nodepb.BackupFile) error) error {
	d := json.NewDecoder(out)
	for _, want := range []json.Token{json.Delim('{'), "nodes", json.Delim('[')} {
		if token, err := d.Token(); err != nil {
			return err
		} else if token != want {
			return errors.New("the output of restic is not a tree")
		}
	}
	for d.More() {
		var n treeNode
		if err := d.Decode(&n); err != nil {
			return err
		}
		name, err := strconv.Unquote(`"` + n.Name + `"`)
		if err != nil {
			return fmt.Errorf("a file name in the output of restic: %w", err)
		}
		if err := each(n.file(path.Join(dir, name))); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// decodeListing reads the output of "restic ls". Its first object describes the snapshot, and has no path.
func decodeListing(out io.Reader, dir string, each func(*nodepb.BackupFile) error) error {
	for d := json.NewDecoder(out); d.More(); {
		var n treeNode
		err := d.Decode(&n)
		if err == nil && n.Path != "" {
			err = each(n.file(path.Join(dir, n.Path)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
