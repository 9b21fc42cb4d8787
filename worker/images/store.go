package images

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/moby/locker"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/internal/image/registryhosts"
	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/image"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// taggedAtLabel records when a user bound the image's name to its digest on this node, in Unix nanoseconds. Copies
// fetched for a task do not have this label.
const taggedAtLabel = "io.muster.tagged-at"

// loadedLabel marks an image that no registry has under this name: it was loaded from an archive, or was built,
// committed, imported or tagged on a node. A push clears the label.
const loadedLabel = "io.muster.loaded"

// builtForLabel lists the stacks whose deploys held the tag when it was set, separated by spaces.
const builtForLabel = "io.muster.built-for"

// authorLabel holds [Image.Author]. muster-builder reads it too.
const authorLabel = "io.muster.author"

// peerAuthor is the author of a tag that came with a copy from another node. Such a tag is untrusted, because its name
// comes from a service's spec. A spec may combine any name with the digest of any image in the cluster.
const peerAuthor = "another node"

// adminTagLabel marks a copy's tag that an admin has bound to the same digest on a manager. Admins may use it as their
// own. It keeps peerAuthor, so deployers gain no access to it. muster-builder reads it too.
const adminTagLabel = "io.muster.admin-tag"

// defaultStall is the default of Config.Stall.
const defaultStall = 10 * time.Second

// maxTransfers is how many images are fetched concurrently; the others wait.
const maxTransfers = 4

// Config of a Store.
type Config struct {
	// Client is connected to the node's containerd.
	Client *client.Client
	// Namespace of containerd that images are kept in, such as "muster".
	Namespace string
	// Snapshotter unpacks images; "overlayfs" when empty.
	Snapshotter string
	// CertsDir contains HOST/hosts.toml files that configure mirrors, certificates and plain-HTTP
	// registries; "/etc/muster/certs.d" when empty.
	CertsDir string
	// Fetcher reaches other nodes. Without one, images come from archives and
	// registries only.
	Fetcher Fetcher
	// Stall sets the timeout for transfers from other nodes; 10 s when 0. If a node sends no message for half of this
	// time, the transfer moves on to the next node, or fails if there is none.
	Stall time.Duration
	// RegistryStall is the time without data after which a pull or a push fails. It defaults to Stall if that is set,
	// and else to 5 min.
	RegistryStall time.Duration
	// Observer connects the store to the rest of the node; may be nil.
	Observer Observer
	// Cluster orders this node's tags with those of other nodes; may be nil.
	Cluster Cluster
	Log     *slog.Logger
}

// Observer provides the node's standalone containers, and receives the store's events.
type Observer interface {
	// Containers returns the standalone containers, running or not.
	Containers() []*standalonepb.Container
	// ImageEvent reports an action, using Docker's name for that action. The parameter "name" is the image's short
	// name, or its ID if the image has no name.
	ImageEvent(action string, id digest.Digest, name string)
}

// LabelObserver is an optional interface of an Observer. LabeledImageEvent is called instead of ImageEvent, with the
// image's labels. There are none for an image that has been deleted.
type LabelObserver interface {
	LabeledImageEvent(action string, id digest.Digest, name string, labels map[string]string)
}

// Store manages the images of one node. It is safe for concurrent use.
type Store struct {
	cfg     Config
	changed wait.Signal
	flights flights
	// transfers limits the number of concurrent transfers.
	transfers    transferSlots
	imageManager *imageManager
	prefetcher   *prefetcher
	registries   registryhosts.Client
	recordLocks  locker.Locker
	holds        holds
	// layerLocks lets only one transfer at a time download or unpack a layer. The others then find the result.
	layerLocks keylock.Locks

	mu sync.Mutex
	// repairs is the result of [Repairs].
	repairs int
	// ready caches unpacked images by digest.
	ready        map[digest.Digest]*Image
	sizes        map[digest.Digest]int64
	declarations map[digest.Digest]declaration
}

// New returns a store backed by containerd.
func New(cfg Config) *Store {
	if cfg.Snapshotter == "" {
		cfg.Snapshotter = "overlayfs"
	}
	if cfg.CertsDir == "" {
		cfg.CertsDir = "/etc/muster/certs.d"
	}
	cfg.RegistryStall = cmp.Or(cfg.RegistryStall, cfg.Stall, registryhosts.DefaultStall)
	cfg.Stall = cmp.Or(cfg.Stall, defaultStall)
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &Store{
		cfg:          cfg,
		changed:      wait.NewSignal(),
		transfers:    make(transferSlots, maxTransfers),
		ready:        make(map[digest.Digest]*Image),
		sizes:        make(map[digest.Digest]int64),
		declarations: make(map[digest.Digest]declaration),
	}
	s.imageManager = newImageManager(storeAdapter{s}, cfg.Log)
	s.prefetcher = &prefetcher{ensure: s.Ensure, log: cfg.Log, due: wait.NewSignal()}
	return s
}

// Changed returns a channel that signals that the node's images may have changed. It supports a
// single reader.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// inNamespace returns ctx with the namespace that containerd's client-side
// helpers look for.
func (s *Store) inNamespace(ctx context.Context) context.Context {
	return namespaces.WithNamespace(ctx, s.cfg.Namespace)
}

// records returns the node's image records.
func (s *Store) records() records { return records{s.cfg.Client.ImageService(), &s.recordLocks} }

// emit reports an action on a record.
func (s *Store) emit(ctx context.Context, action string, record images.Image) {
	name := image.Familiar(record.Name)
	if isDangling(record) {
		name = record.Target.Digest.String()
	}
	switch o := s.cfg.Observer.(type) {
	case LabelObserver:
		ctx = s.inNamespace(ctx)
		if record.Target.MediaType == "" { // the caller has only the digest
			if found, err := s.records().match(ctx, record.Target.Digest.String()); err == nil {
				record = found[0]
			}
		}
		var labels map[string]string
		if img, err := s.describeAny(ctx, record); err == nil {
			labels = limitLabels(img.Config.Labels)
		}
		o.LabeledImageEvent(action, record.Target.Digest, name, labels)
	case Observer:
		o.ImageEvent(action, record.Target.Digest, name)
	}
}

// Forget evicts an image from the cache, so that the next Ensure checks containerd again. The
// executor calls it when a snapshot is missing.
func (s *Store) Forget(img *Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.ready, img.Digest)
}

// prepare unpacks the image and reads its config, once per digest. The result is named by its
// digest, regardless of the record's name.
func (s *Store) prepare(ctx context.Context, record images.Image) (*Image, error) {
	s.mu.Lock()
	img, ok := s.ready[record.Target.Digest]
	s.mu.Unlock()
	if ok {
		kept := *img
		kept.Name = digestName(record)
		return &kept, nil
	}
	if err := checkPlatform(ctx, s.cfg.Client.ContentStore(), record.Target); err != nil {
		return nil, fmt.Errorf("image %q: %w", displayName(record), err)
	}
	img, err := s.unpack(ctx, client.NewImage(s.cfg.Client, record))
	if err != nil {
		return nil, fmt.Errorf("unpack image %q: %w", displayName(record), err)
	}
	img.Name = digestName(record)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready[img.Digest] = img
	return img, nil
}

// unpack creates the image's snapshot unless it exists.
func (s *Store) unpack(ctx context.Context, handle client.Image) (*Image, error) {
	unpacked, err := handle.IsUnpacked(ctx, s.cfg.Snapshotter)
	if err != nil {
		return nil, err
	}
	if !unpacked {
		if err := handle.Unpack(ctx, s.cfg.Snapshotter); err != nil {
			return nil, err
		}
	}
	return describe(ctx, handle)
}
