package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
)

// readNodeDirectory collects the facts for `creto doctor --dir`. It fails only if dir is not a
// node's directory; anything else that is wrong becomes a finding.
func readNodeDirectory(c *cobra.Command, env *cmdenv.Env, dir string) (doctor.Directory, error) {
	path := filepath.Join(dir, datadir.ConfigFile)
	if _, err := os.Stat(path); err != nil {
		return doctor.Directory{}, exit.LocalError(err, "pass the directory that has node.yaml, and run the command as the node's user")
	}
	d := doctor.Directory{Node: doctor.Node{Dir: dir}}
	cfg, _, err := cmdenv.NodeConfig(env, c, path)
	if d.Config = err; cfg == nil {
		return d, nil
	}
	d.Node.Dir, d.Quarantine = cfg.DataDir, server.QuarantineFile(cfg)
	d.Node.Status, d.Node.Err = askAdminSocket(c.Context(), cfg)

	st := &cretov1.StatusResponse{SystemTimeNs: time.Now().UnixNano()}
	d.Stored = st
	st.DiskFreeBytes, st.DiskReserveBytes, _ = consensus.DiskSpace(cfg.DataDir, cfg.Disk.MinFreePercent) // zero: not measured
	id, err := cfg.LoadIdentity()
	if d.Keys = err; err == nil {
		d.Node.ID = id.ID.String()
	}
	if err != nil || !id.Genesis.Test { // a test ledger has its own clock
		st.Time = &cretov1.TimeStatus{OwnMaxErrorNs: int64(timekeeper.SystemClock{MaxError: cfg.Time.MaxError}.Read().MaxError)}
	}
	if cfg.SPIFFE.EndpointSocket == "" {
		d.SVID = readNodeCertificate(cfg, &d)
		d.Peers = doctor.ProbePeers(c.Context(), d.Node.Status)
	}
	if cfg.CADir != "" {
		_, d.CA = spiffe.LoadCA(cfg.Path(cfg.CADir), rand.Reader)
		st.HasCa = d.CA == nil
	}
	if api := cfg.APITLS; api.Cert != "" && api.Key != "" {
		var pair tls.Certificate
		if pair, d.APITLS = pemfile.KeyPair(cfg.Path(api.Cert), cfg.Path(api.Key)); d.APITLS == nil {
			st.ApiCertificateExpiresNs = pair.Leaf.NotAfter.UnixNano()
		}
	}
	if cfg.Backups != "" {
		st.RemoteBackup = &cretov1.RemoteBackupStatus{Url: cfg.Backups}
	}
	if b := cfg.Backup; b.Dir != "" {
		st.Backup = &cretov1.BackupStatus{EveryNs: int64(b.Every), Keyring: b.KeyringDir != ""}
		if d.Node.Status.GetBackup().GetError() == "" { // otherwise the node has reported the cause
			d.BackupDirs = checkBackupDirs(cfg)
		}
		if id != nil {
			if at, file, _ := backups.Newest(cfg.Path(b.Dir), id.ID); file != "" {
				st.Backup.LastNs, st.Backup.LastFile = at.UnixNano(), file
			}
		}
	}
	return d, c.Context().Err()
}

func askAdminSocket(ctx context.Context, cfg *datadir.Config) (*cretov1.StatusResponse, error) {
	path, ok := strings.CutPrefix(cfg.Listen.Admin, "unix:")
	if !ok {
		return nil, errors.New("the admin socket is switched off (listen.admin)")
	}
	// gRPC hides the cause of a failed connection, so connect first.
	conn, err := net.DialTimeout("unix", cfg.Path(path), doctorTimeout)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, doctor.ErrStopped
	}
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	cc, err := grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }))
	if err != nil {
		return nil, err
	}
	defer cc.Close()
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout)
	defer cancel()
	st, err := cretov1.NewClusterServiceClient(cc).Status(ctx, &cretov1.StatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("ask the admin socket: %w", err)
	}
	return st, nil
}

func readNodeCertificate(cfg *datadir.Config, d *doctor.Directory) error {
	files := datadir.SVIDFiles(cfg.Path(datadir.SVIDDir))
	svid, err := spiffe.LoadSVID(files)
	if err != nil {
		return err
	}
	roots, err := doctor.ReadCertificates(files.Bundle)
	if err != nil {
		return err
	}
	cert := svid.Certificate()
	issuer := doctor.Issuer(cert, roots)
	if issuer == nil {
		return fmt.Errorf("%s is not from a CA in %s", files.Cert, files.Bundle)
	}
	d.Roots, d.Issuer = roots, issuer
	st := d.Stored
	st.CertificateIssuedNs, st.CertificateExpiresNs, st.CaExpiresNs = cert.NotBefore.UnixNano(), cert.NotAfter.UnixNano(), issuer.NotAfter.UnixNano()
	return nil
}

func checkBackupDirs(cfg *datadir.Config) error {
	for _, dir := range []string{cfg.Backup.Dir, cfg.Backup.KeyringDir} {
		if dir == "" {
			continue
		}
		if err := backups.CheckDir(cfg.Path(dir)); err != nil {
			return err
		}
		if err := server.CheckBackupSpace(cfg, cfg.Path(dir)); err != nil {
			return err
		}
	}
	return nil
}
