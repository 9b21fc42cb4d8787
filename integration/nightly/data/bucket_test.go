package data

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// minioClient sends the requests that muster has no use for.
type minioClient struct {
	t        *testing.T
	web      *http.Client
	endpoint string
	key      credentials.Credentials
}

// send returns the status and body of the response. header has pairs of names and values.
func (c minioClient) send(service, method, path, body string, header ...string) (int, []byte) {
	c.t.Helper()
	r := story.Try(http.NewRequest(method, c.endpoint+path, strings.NewReader(body))).Must(c.t)
	digest, sum := md5.Sum([]byte(body)), sha256.Sum256([]byte(body))
	r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(digest[:]))
	for ; len(header) > 0; header = header[2:] {
		r.Header.Set(header[0], header[1])
	}
	signer := sigv4.New(func(o *v4.SignerOptions) { o.DisableDoublePathEscape, o.AddPayloadHashHeader = true, true })
	if err := signer.SignRequest(&sigv4.SignRequestInput{Request: r, PayloadHash: sum[:], Credentials: c.key, Service: service, Region: "us-east-1"}); err != nil {
		c.t.Fatal(err)
	}
	response, err := c.web.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode, story.Try(io.ReadAll(response.Body)).Must(c.t)
}

func (c minioClient) expect(succeeds bool, method, path, body string, header ...string) []byte {
	c.t.Helper()
	status, response := c.send("s3", method, path, body, header...)
	if (status/100 == 2) != succeeds {
		c.t.Fatalf("%s %s %v: status %d: %s", method, path, header, status, response)
	}
	return response
}

// limitedTo returns a client whose key has a policy, and writes the key to a file.
func (c minioClient) limitedTo(policy, keyFile string) minioClient {
	c.t.Helper()
	form := url.Values{"Action": {"AssumeRole"}, "Version": {"2011-06-15"}, "Policy": {policy}}
	_, body := c.send("sts", http.MethodPost, "/", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	var issued struct {
		ID     string `xml:"AssumeRoleResult>Credentials>AccessKeyId"`
		Secret string `xml:"AssumeRoleResult>Credentials>SecretAccessKey"`
		Token  string `xml:"AssumeRoleResult>Credentials>SessionToken"`
	}
	if err := xml.Unmarshal(body, &issued); err != nil || issued.ID == "" {
		c.t.Fatalf("%v: %s", err, body)
	}
	c.key = credentials.Credentials{AccessKeyID: issued.ID, SecretAccessKey: issued.Secret, SessionToken: issued.Token}
	content := fmt.Appendf(nil, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\nAWS_SESSION_TOKEN=%s\n", issued.ID, issued.Secret, issued.Token)
	if err := os.WriteFile(keyFile, content, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return c
}

// lifecycleXML converts the rules from the format of Amazon's command-line client.
func lifecycleXML(t *testing.T, text string) string {
	t.Helper()
	var configuration struct {
		XMLName xml.Name `json:"-" xml:"LifecycleConfiguration"`
		Rules   []struct {
			ID, Status                  string
			Filter                      struct{ Prefix string }
			NoncurrentVersionExpiration struct{ NoncurrentDays int }
			Expiration                  struct{ ExpiredObjectDeleteMarker bool }
		} `xml:"Rule"`
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&configuration); err != nil {
		t.Fatal(err)
	}
	return string(story.Try(xml.Marshal(configuration)).Must(t))
}

// TestBucketPolicies uses the guide's policies and lifecycle rule, and replaces the backup key. The cluster's access key
// then deletes every backup, the cluster is lost, and the guide's commands bring the data back.
func TestBucketPolicies(t *testing.T) {
	t.Parallel()
	program := needs.Cached(t, "minio/bin/minio")
	w := story.Workflow{T: t, Dir: t.TempDir(), Bin: needs.Runtime(t, "restic") + ":" + needs.Cached(t, "rclone/bin")}
	var recovery []manual.Example
	for _, b := range story.BlocksOf(t, "guides/backups.md", t.Name()) {
		if recovery = append(recovery, b.Commands...); b.File != "" {
			b.Write(t, w.Dir)
		}
	}
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	endpoint, c := minio.Start(t, program, rack), fleet.Make(rack, t, 1)
	w.Node = c.Nodes[0]
	admin := minioClient{t, rack.Clients[0].HTTP(false), endpoint, credentials.Credentials{AccessKeyID: minio.User, SecretAccessKey: minio.Password}}
	file := func(name string) string { return string(story.Try(os.ReadFile(filepath.Join(w.Dir, name))).Must(t)) }
	admin.expect(true, http.MethodDelete, "/acme", "")
	admin.expect(true, http.MethodPut, "/acme", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	own := admin.limitedTo(file("cluster-policy.json"), filepath.Join(w.Dir, "s3.env"))
	admin.limitedTo(file("read-only-policy.json"), filepath.Join(w.Dir, "read-only.env"))

	c.Load(pack.Busybox("busybox:latest"))
	w.Must(`muster service create -q --name db --init --mount src=db,dst=/data busybox:latest sleep 1d && muster exec db sh -c 'echo first >/data/rows' &&
		muster swarm backup keygen backup.key && muster secret create s3 s3.env`)
	c.Eventually("the node to report the volume", fleet.Converge, func() error {
		if r := w.Run("muster volume ls --format {{.Nodes}} | grep " + w.Node.Name); r.Exit != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	set := "muster swarm backup schedule set -R backup.key.pub --schedule '@every 3650d' --keep 1 --s3-secret s3 --s3-endpoint " + endpoint + " s3://acme/prod 2>&1"
	const harmful = `<LifecycleConfiguration><Rule><ID>month</ID><Status>Enabled</Status><Filter><Prefix>prod/</Prefix></Filter><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>`
	admin.expect(true, http.MethodPut, "/acme?lifecycle=", harmful)
	if r := w.Run(set); r.Exit != 0 || !strings.Contains(r.Stdout, `lifecycle rule "month"`) {
		t.Errorf("with a rule that expires current objects: %+v", r)
	}
	admin.expect(true, http.MethodPut, "/acme?lifecycle=", lifecycleXML(t, file("lifecycle.json")))
	if r := w.Run(set + " --volumes"); r.Exit != 0 || strings.Contains(r.Stdout, "warning") || !strings.Contains(r.Stdout, "Backed up volume db") {
		t.Fatalf("with the guide's settings: %+v", r)
	}

	// A manual backup displaces only a manual one, so the next run needs this one to delete. ls waits for the cleanup.
	w.Must("muster swarm backup schedule run && muster volume backups ls db")
	for action, command := range map[string]string{
		"s3:ListBucket": "volume backups ls db", "s3:GetObject": "volume backups check db", "s3:PutObject": "volume backups check db", "s3:DeleteObject": "swarm backup schedule run",
	} {
		admin.limitedTo(strings.Replace(file("cluster-policy.json"), `"`+action+`"`, `"s3:GetBucketLocation"`, 1), filepath.Join(w.Dir, "lacking.env"))
		w.Must("muster secret update s3 lacking.env")
		w.MustFail("muster "+command, 1, "needs the permission "+action)
	}
	w.Must(`muster secret update s3 s3.env && muster volume backups create db && muster volume backups key db >leaked.sh`)
	w.Must(`timeout 120 sh -c 'until test "$(muster volume backups ls -q db | wc -l)" = 2; do sleep 1; done'`) // the first manual one expires

	// The retention that follows the new key's first backup deletes from the former repository.
	w.Must(`muster exec db sh -c 'echo second >/data/rows' && muster swarm backup keygen new.key && muster swarm backup schedule rotate-key -R new.key.pub &&
		mv new.key backup.key`)
	c.Eventually("retention to delete the extra backup", fleet.Converge, func() error {
		if r := w.Run(`muster volume backups ls --format {{.Key}}:{{.Manual}} db`); r.Stdout != "former:false\ncurrent:true\n" {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	w.Must(`muster volume backups check db && muster volume backups restore -f db $(muster volume backups ls -q db | head -1) &&
		muster service wait -q db && test "$(muster exec db cat /data/rows)" = first`)
	w.MustFail(`set -a; . ./s3.env; . ./leaked.sh; leaked=$RESTIC_PASSWORD; restic --no-cache --no-lock cat config >/dev/null || exit 1
		eval "$(muster volume backups key db)"; RESTIC_PASSWORD=$leaked restic --no-cache --no-lock cat config`, 12, "wrong password")
	w.Must(`muster exec db sh -c 'echo third >/data/rows' && muster swarm backup schedule run && muster volume backups check db`)
	w.Node.Kill()

	before := time.Now().Add(time.Second).Truncate(time.Second)
	time.Sleep(time.Until(before.Add(10 * time.Millisecond))) // the guide's time has whole seconds
	var listing struct {
		Version []struct {
			Key string
			ID  string `xml:"VersionId"`
		}
	}
	if err := xml.Unmarshal(admin.expect(true, http.MethodGet, "/acme?versions=", ""), &listing); err != nil {
		t.Fatal(err)
	}
	own.expect(false, http.MethodPut, "/acme?versioning=", `<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>`)
	own.expect(false, http.MethodPut, "/acme?lifecycle=", harmful)
	for _, v := range listing.Version {
		own.expect(false, http.MethodDelete, "/acme/"+v.Key+"?versionId="+v.ID, "")
		own.expect(false, http.MethodDelete, "/acme/"+v.Key, "", "X-Minio-Force-Delete", "true")
		own.expect(true, http.MethodPut, "/acme/"+v.Key, "overwritten")
		own.expect(true, http.MethodDelete, "/acme/"+v.Key, "")
	}
	if left := own.expect(true, http.MethodGet, "/acme?list-type=2", ""); bytes.Contains(left, []byte("<Key>")) {
		t.Fatalf("not everything was deleted: %s", left)
	}

	w.Node = c.Spare[0]
	w.Node.Start()
	remote := fmt.Sprintf("export RCLONE_CONFIG=$PWD/rclone.conf; printf '[backups]\\ntype=s3\\nprovider=Minio\\nendpoint=%s\\naccess_key_id=%s\\nsecret_access_key=%s\\n' >rclone.conf\n",
		endpoint, minio.User, minio.Password)
	here := strings.NewReplacer("2026-01-05T03:00:00Z", before.UTC().Format(time.RFC3339), "https://s3.example.com", endpoint,
		"backup restore", "backup restore --yes --advertise-addr "+w.Node.Addr.String())
	for _, e := range recovery {
		r := w.Run("exec 2>&1\n" + remote + here.Replace(e.Command))
		e.Check(t, r.Exit, r.Stdout)
	}
	w.Must(`muster service wait -q db && test "$(muster exec db cat /data/rows)" = third`)
}
