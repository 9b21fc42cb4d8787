package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
)

const (
	// responseTimeout limits the wait for the start of a response. A download may take longer.
	responseTimeout = time.Minute
	keyRemedy       = "specify --s3-key-file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
)

// Options are the flags that give the client access to a bucket. No flag takes the key itself, because other users
// of the host can read a command line.
type Options struct {
	server  clusterpb.BackupSpec
	keyFile string
	// keyText is the access key that was last read. Standard input can be read only once.
	keyText []byte
	// hasDefaults is true once the server's unset options have their defaults.
	hasDefaults bool
	// isRegionFixed is true if --s3-region was specified.
	isRegionFixed bool
}

// AddServerFlags defines the flags that select an S3 server.
func AddServerFlags(fs *pflag.FlagSet, spec *clusterpb.BackupSpec) {
	flags.Var(fs, "s3-endpoint", "", "URL of the S3 server, if not Amazon S3", flags.Name, flags.Into(&spec.S3Endpoint))
	flags.Default(flags.Var(fs, "s3-region", "", "region of the bucket", flags.Name, flags.Into(&spec.S3Region)), "us-east-1")
	flags.On(fs, &spec.S3VirtualHosted, "s3-virtual-hosted", "", "put the bucket name into the hostname of --s3-endpoint instead of the path")
}

// AddFlags defines the flags.
func (o *Options) AddFlags(fs *pflag.FlagSet) {
	AddServerFlags(fs, &o.server)
	flags.Var(fs, "s3-key-file", "", "file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or - for standard input (default these environment variables)",
		flags.Kind[string]{Name: "file", Parse: flags.Name.Parse}, flags.Into(&o.keyFile))
}

// CheckUnused returns a usage error if one of the flags is set.
func (o *Options) CheckUnused() error {
	if o.keyFile+o.server.GetS3Endpoint()+o.server.GetS3Region() != "" || o.server.GetS3VirtualHosted() {
		return command.Misusef("the --s3 options require an argument that starts with s3://")
	}
	return nil
}

func isS3(location string) bool {
	_, _, ok := backup.S3Location(location)
	return ok
}

// location is a prefix in a bucket.
type location struct {
	bucket s3.Bucket
	prefix string
}

func (o *Options) connect(env *command.Env, destination string) (location, error) {
	o.server.Destination = destination
	if err := backup.ValidateS3(&o.server, keyRemedy); err != nil {
		return location{}, err
	}
	key, err := o.key(env)
	o.setDefaults(serverOf(env, key))
	err = cmp.Or(err, backup.ValidateS3(&o.server, keyRemedy))
	name, prefix, _ := backup.S3Location(destination)
	return location{s3.Bucket{
		Endpoint: o.server.GetS3Endpoint(), Region: o.server.GetS3Region(), VirtualHosted: o.server.GetS3VirtualHosted(), Name: name, Key: key,
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: env.Dial, DisableKeepAlives: true,
			TLSHandshakeTimeout: responseTimeout, ResponseHeaderTimeout: responseTimeout,
		},
	}, prefix}, err
}

// inBucket calls f for a destination. If the server names another region, it calls f again for that region, which
// [Options.Origin] then returns.
func inBucket[T []File | []byte](o *Options, env *command.Env, destination string, f func(location) (T, error)) (T, error) {
	l, err := o.connect(env, destination)
	if err != nil {
		return nil, err
	}
	result, err := f(l)
	region := s3.OtherRegion(err)
	if region == "" || o.isRegionFixed {
		return result, err
	}
	fmt.Fprintf(env.Err, "Using the bucket's region, %s.\n", region)
	o.server.S3Region = region
	l.bucket.Region = region
	return f(l)
}

func (o *Options) key(env *command.Env) (s3.Key, error) {
	var content string
	source := "the environment"
	switch {
	case o.keyText != nil:
		content, source = string(o.keyText), "the input"
	case o.keyFile != "":
		var err error
		if content, err = backupfile.ReadKeyFile(env, "s3-key-file", o.keyFile); err != nil {
			return s3.Key{}, err
		}
		source = "--s3-key-file " + o.keyFile
	case env.Getenv("AWS_ACCESS_KEY_ID") == "" || env.Getenv("AWS_SECRET_ACCESS_KEY") == "":
		return s3.Key{}, command.Misusef("the bucket needs an access key: %s", keyRemedy)
	default:
		for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
			content += name + "=" + env.Getenv(name) + "\n"
		}
	}
	o.keyText = []byte(content)
	key, err := s3.ParseKey(o.keyText)
	if err != nil {
		return key, command.Misusef("%s contains no access key: %w", source, err)
	}
	return key, nil
}

func (l location) list(ctx context.Context) ([]File, error) {
	objects, err := l.bucket.List(ctx, l.prefix+backup.FilePrefix)
	if err != nil {
		return nil, fmt.Errorf("list s3://%s/%s: %w", l.bucket.Name, l.prefix, err)
	}
	sizes := make(map[string]int64)
	for _, object := range objects {
		if name, inside := strings.CutPrefix(object.Key, l.prefix); inside {
			sizes[name] = object.Size
		}
	}
	return lineage.Files(sizes), nil
}

// download returns the object at url if its name ends in .age, and otherwise the newest backup with that prefix.
func (o *Options) download(ctx context.Context, env *command.Env, url string) ([]byte, error) {
	return inBucket(o, env, url, func(l location) ([]byte, error) { return l.download(ctx, env, url) })
}

func (l location) download(ctx context.Context, env *command.Env, url string) ([]byte, error) {
	key := strings.TrimSuffix(l.prefix, "/")
	if path.Ext(key) != backup.FileSuffix {
		files, err := l.list(ctx)
		if err != nil {
			return nil, err
		}
		name, err := newest(ctx, env, url, files)
		if err != nil {
			return nil, err
		}
		key = l.prefix + name
	}
	data, err := l.bucket.Get(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("download s3://%s/%s: %w", l.bucket.Name, key, err)
	}
	return data, nil
}

// HasKey reports whether a flag or the environment specifies an access key.
func (o *Options) HasKey(env *command.Env) bool {
	return o.keyFile+env.Getenv("AWS_ACCESS_KEY_ID")+env.Getenv("AWS_SECRET_ACCESS_KEY") != ""
}

// Discover completes the flags for a destination, and prompts for a missing access key. The server defaults to that of
// current, if it has the same destination, and otherwise to the settings in the key file or the environment.
func (o *Options) Discover(ctx context.Context, env *command.Env, destination string, current *clusterpb.BackupSpec) error {
	if !isS3(destination) {
		return o.CheckUnused()
	}
	if !o.HasKey(env) && env.AtTerminal() {
		for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
			value, err := command.ReadSecret(ctx, env, name+": ")
			if err != nil {
				return err
			}
			o.keyText = fmt.Appendf(o.keyText, "%s=%s\n", name, value)
		}
	}
	key, err := o.key(env)
	endpoint, region := serverOf(env, key)
	if current.GetDestination() == destination {
		endpoint, region = current.GetS3Endpoint(), current.GetS3Region()
		o.server.S3VirtualHosted = o.server.GetS3VirtualHosted() || current.GetS3VirtualHosted()
	}
	o.setDefaults(endpoint, region)
	return err
}

// serverOf returns the server that the key file or else the environment specifies.
func serverOf(env *command.Env, key s3.Key) (endpoint, region string) {
	endpoint, region = key.Server()
	return cmp.Or(endpoint, env.Getenv("AWS_ENDPOINT_URL_S3"), env.Getenv("AWS_ENDPOINT_URL")),
		cmp.Or(region, env.Getenv("AWS_REGION"), env.Getenv("AWS_DEFAULT_REGION"))
}

// setDefaults completes the flags. Only the first call counts, because an empty endpoint selects Amazon S3.
func (o *Options) setDefaults(endpoint, region string) {
	if !o.hasDefaults {
		o.isRegionFixed = o.server.GetS3Region() != ""
		o.server.S3Endpoint = cmp.Or(o.server.GetS3Endpoint(), endpoint)
		o.server.S3Region = cmp.Or(o.server.GetS3Region(), region)
	}
	o.hasDefaults = true
}

// Verify checks that the access key is permanent, and can write, read, delete and list. It returns the backups at an S3 prefix.
func (o *Options) Verify(ctx context.Context, env *command.Env, destination string) ([]File, error) {
	if o.keyFile == "" && o.HasKey(env) && env.Getenv("AWS_SESSION_TOKEN") != "" {
		return nil, command.Misusef("backups would stop when AWS_SESSION_TOKEN expires: specify a permanent access key with --s3-key-file")
	}
	return inBucket(o, env, destination, func(l location) ([]File, error) { return l.verify(ctx, env, destination) })
}

func (l location) verify(ctx context.Context, env *command.Env, destination string) ([]File, error) {
	probe := l.prefix + "write-test-" + id.New()
	if err := l.bucket.Put(ctx, probe, []byte(probe)); err != nil {
		return nil, fmt.Errorf("write to %s: %w", destination, err)
	}
	_, errRead := l.bucket.Get(ctx, probe)
	keepsVersion, errDelete := l.bucket.DeleteCurrent(ctx, probe)
	if err := cmp.Or(errRead, errDelete); err != nil {
		return nil, fmt.Errorf("read and delete a test object in %s: %w", destination, err)
	}
	if keepsVersion {
		l.warnOfVersions(ctx, env)
	}
	return l.list(ctx)
}

// warnOfVersions warns unless a lifecycle rule deletes the versions that the bucket keeps.
func (l location) warnOfVersions(ctx context.Context, env *command.Env) {
	expires, err := l.bucket.ExpiresVersions(ctx, l.prefix)
	if expires {
		return
	}
	warning := fmt.Sprintf("bucket %s keeps deleted files as versions, so expired backups free no space: "+
		"add a lifecycle rule that deletes only noncurrent versions (NoncurrentVersionExpiration), for example after 30 days", l.bucket.Name)
	if err != nil {
		warning += "; muster cannot read the bucket's rules, so ignore this if it has one"
	}
	env.Warn(warning)
}
