package backupstore

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/wait"
)

const minioUser, minioPassword, minioRegion = "backups", "password", "fr-par"

// minioURL is the address of a MinIO that rejects other regions, as OVH and Scaleway do.
type minioURL string

func startMinIO(t *testing.T) minioURL {
	t.Helper()
	program, dir := needs.Cached(t, "minio/bin/minio"), t.TempDir()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	server := exec.CommandContext(t.Context(), program, "server", "--quiet", "--address", free.Addr().String(), dir+"/data")
	server.Env = []string{
		"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "MINIO_ROOT_USER=" + minioUser, "MINIO_ROOT_PASSWORD=" + minioPassword,
		"MINIO_SITE_REGION=" + minioRegion, "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on",
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	u := minioURL("http://" + free.Addr().String())
	if _, err := wait.Retry(t.Context(), wait.Exact(50*time.Millisecond, time.Second), 2*time.Minute, func() (bool, error) { return true, u.put("/acme", "") }); err != nil {
		t.Fatal(err)
	}
	return u
}

func (u minioURL) put(path, body string) error {
	r, _ := http.NewRequest(http.MethodPut, string(u)+path, strings.NewReader(body))
	digest, sum := md5.Sum([]byte(body)), sha256.Sum256([]byte(body))
	r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(digest[:]))
	key := credentials.Credentials{AccessKeyID: minioUser, SecretAccessKey: minioPassword}
	signer := sigv4.New(func(o *v4.SignerOptions) { o.AddPayloadHashHeader = true })
	if err := signer.SignRequest(&sigv4.SignRequestInput{Request: r, PayloadHash: sum[:], Credentials: key, Service: "s3", Region: minioRegion}); err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		return fmt.Errorf("PUT %s: %s", path, text)
	}
	return nil
}

// env has the three variables of the production guide.
func (u minioURL) env(stderr io.Writer) *command.Env {
	variables := map[string]string{"AWS_ACCESS_KEY_ID": minioUser, "AWS_SECRET_ACCESS_KEY": minioPassword, "AWS_ENDPOINT_URL": string(u)}
	return &command.Env{Err: stderr, LookupEnv: func(name string) (string, bool) { return variables[name], variables[name] != "" }}
}

func TestRegionIsFound(t *testing.T) {
	const destination = "s3://acme/prod"
	u, ctx := startMinIO(t), t.Context()
	env := u.env(io.Discard)
	if err := u.put("/acme/prod/old.age", "backup"); err != nil {
		t.Fatal(err)
	}
	for name, use := range map[string]func(*Options) error{
		"setup": func(o *Options) error { _, err := o.Verify(ctx, env, destination); return err },
		"list":  func(o *Options) error { _, err := o.List(ctx, env, destination); return err },
		"restore": func(o *Options) error {
			_, err := o.download(ctx, env, destination+"/old.age")
			return err
		},
	} {
		var o Options
		err := use(&o)
		if origin, _ := o.Origin(env, destination); err != nil || origin.GetS3Region() != minioRegion {
			t.Errorf("%s: the region is %q: %v", name, origin.GetS3Region(), err)
		}
	}
	var flagged Options
	flagged.server.S3Region = "nl-ams"
	if _, err := flagged.List(ctx, env, destination); !strings.Contains(fmt.Sprint(err), "specify --s3-region "+minioRegion) {
		t.Errorf("with a wrong --s3-region: %v", err)
	}
}

func TestSetupWarnsOfVersionsThatStay(t *testing.T) {
	const versioning = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"
	const lifecycle = "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix>%s</Prefix></Filter>" +
		"<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
	u := startMinIO(t)
	for _, step := range []struct {
		path, body string
		warns      bool
	}{
		{"/acme/unrelated", "", false},
		{"/acme?versioning=", fmt.Sprintf(versioning, "Enabled"), true},
		{"/acme?versioning=", fmt.Sprintf(versioning, "Suspended"), false},
		{"/acme?versioning=", fmt.Sprintf(versioning, "Enabled"), true},
		{"/acme?lifecycle=", fmt.Sprintf(lifecycle, "prod/muster-"), true},
		{"/acme?lifecycle=", fmt.Sprintf(lifecycle, "prod/"), false},
	} {
		if err := u.put(step.path, step.body); err != nil {
			t.Fatal(err)
		}
		var stderr strings.Builder
		_, err := new(Options).Verify(t.Context(), u.env(&stderr), "s3://acme/prod")
		if err != nil || strings.Contains(stderr.String(), "keeps deleted files as versions") != step.warns {
			t.Errorf("after %s: %v\n%s", step.body, err, stderr.String())
		}
	}
}
