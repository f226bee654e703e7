// Package seaweed runs SeaweedFS, a real S3 store, on loopback. Call lane.Offline first, so that the
// AWS SDK finds nothing of the machine's own.
package seaweed

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// The store's only credentials.
const (
	AccessKey = "creto-test-access"
	SecretKey = "creto-test-secret"
)

// probeBucket has the object that shows whether the store works.
const probeBucket = "seaweed-probe"

// Server is a SeaweedFS whose ports and data last until the test ends.
type Server struct {
	Endpoint string     // http://127.0.0.1:PORT
	Client   *s3.Client // for a test's own requests

	program, dir string
	port         int // the first of its block
	cmd          *exec.Cmd
}

// Start runs $CRETO_SEAWEEDFS, or weed from the PATH, until the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{program: lane.Program(t, cmp.Or(os.Getenv("CRETO_SEAWEEDFS"), "weed")), dir: t.TempDir(), port: ports.Block(t)}
	s.Endpoint = fmt.Sprintf("http://127.0.0.1:%d", s.port)
	s.Client = s3.New(s3.Options{
		BaseEndpoint: &s.Endpoint, UsePathStyle: true, Region: "us-east-1", Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(AccessKey, SecretKey, ""),
	})
	t.Cleanup(func() {
		s.Stop()
		if log, err := os.ReadFile(filepath.Join(s.dir, "log")); t.Failed() && err == nil {
			t.Logf("the end of SeaweedFS's log:\n%s", log[max(0, len(log)-4096):])
		}
	})
	s.Start(t)
	return s
}

// Start runs a stopped server again, and returns when it reads and writes objects.
func (s *Server) Start(t testing.TB) {
	t.Helper()
	if s.cmd != nil {
		t.Fatal("SeaweedFS is already running")
	}
	args := []string{
		"-logtostderr", "server", "-s3", "-ip=127.0.0.1", "-dir=" + s.dir, "-master.telemetry=false", "-s3.port.iceberg=0",
		// Each bucket takes several volumes. The files are sparse.
		"-volume.max=1000", "-master.volumeSizeLimitMB=1024", "-volume.minFreeSpace=0",
		"-master.electionTimeout=1s", "-master.raftHashicorp",
		// The default sockets are in /tmp, and named after ports that other network namespaces also use.
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, "-"+part+".port="+strconv.Itoa(s.port+2*i), "-"+part+".port.grpc="+strconv.Itoa(s.port+2*i+1))
	}
	log, err := os.Create(filepath.Join(s.dir, "log"))
	expect.NoError(t, err)
	defer log.Close()
	cmd := exec.Command(s.program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.dir, append(s.Env(), "HOME="+s.dir, "TMPDIR="+s.dir), log, log
	expect.NoError(t, cmd.Start())
	s.cmd = cmd
	expect.Eventually(t, "SeaweedFS to start", func() error { return s.probe(t.Context()) })
}

func (s *Server) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	bucket, key := aws.String(probeBucket), aws.String("probe")
	_, _ = s.Client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket}) // it exists after a restart
	if _, err := s.Client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader("probe")}); err != nil {
		return err
	}
	out, err := s.Client.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key})
	if err != nil {
		return err
	}
	defer out.Body.Close()
	_, err = io.Copy(io.Discard, out.Body)
	return err
}

// Stop kills the server, if it runs. Its data stays.
func (s *Server) Stop() {
	if s.cmd != nil {
		_ = s.cmd.Process.Kill() // it may have ended
		_ = s.cmd.Wait()
		s.cmd = nil
	}
}

// CreateBucket creates a bucket. Unless lockDays is 0, the bucket has Object Lock with that default
// retention in compliance mode.
func (s *Server) CreateBucket(t testing.TB, name string, lockDays int32) {
	t.Helper()
	_, err := s.Client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: aws.Bool(lockDays != 0)})
	expect.NoError(t, err)
	if lockDays != 0 {
		s.SetLock(t, name, types.DefaultRetention{Mode: types.ObjectLockRetentionModeCompliance, Days: &lockDays})
	}
}

// SetLock changes the default retention of a bucket that has Object Lock.
func (s *Server) SetLock(t testing.TB, bucket string, retention types.DefaultRetention) {
	t.Helper()
	_, err := s.Client.PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{
		Bucket: &bucket,
		ObjectLockConfiguration: &types.ObjectLockConfiguration{
			ObjectLockEnabled: types.ObjectLockEnabledEnabled, Rule: &types.ObjectLockRule{DefaultRetention: &retention},
		},
	})
	expect.NoError(t, err)
}

// URL returns the archive URL of BUCKET or BUCKET/PREFIX.
func (s *Server) URL(path string) string { return "s3://" + path + "?endpoint=" + s.Endpoint }

// Env returns the variables that a client process needs.
func (s *Server) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, "AWS_EC2_METADATA_DISABLED=true"}
}

// Setenv sets [Server.Env] in the test's own process.
func (s *Server) Setenv(t testing.TB) {
	for _, entry := range s.Env() {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
}
