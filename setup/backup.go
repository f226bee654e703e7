package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/durable"
	remote "github.com/creto-systems/creto/ops/backups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/hosts"
)

// backups makes sure that each change is in a backup.
type backups struct{ *cluster }

// checkNewBucket refuses a bucket that the nodes would refuse only after their restart. It stops
// at a cluster that was rolled back, unless the file ends the comparison with that bucket.
func (s backups) checkNewBucket(ctx context.Context, current *cretov1.RemoteBackupStatus) error {
	if s.File.Backups == "" {
		return nil
	}
	if current != nil && s.File.Backups == current.GetUrl() {
		if strings.HasPrefix(current.GetError(), remote.ErrRolledBack.Error()) {
			return fmt.Errorf("%s; agents are refused. Stop the nodes, and run setup with --restore %s; see docs/runbooks/restore.md#after-a-rollback", current.GetError(), Newest)
		}
		if strings.HasPrefix(current.GetError(), remote.ErrReplaced.Error()) {
			return fmt.Errorf("%s; agents are refused. Stop these nodes; see docs/runbooks/backup-old.md#another-cluster-uses-the-bucket", current.GetError())
		}
		return nil
	}
	err := remote.CheckRemote(ctx, s.File.Backups, func(note string) { s.Log("note: backups: %s.", note) })
	if errors.Is(err, remote.ErrLocked) {
		return s.File.ErrorAt("backups", "%v", err)
	}
	if err != nil {
		s.Log("note: the bucket for backups was not checked, and a restore from this machine would fail: %v", err)
	}
	return nil
}

// write has the leader write a backup if this run has changed something, or an earlier one got none.
func (s backups) write(ctx context.Context, st *cretov1.RemoteBackupStatus) error {
	if s.File.Backups == "" && s.File.Node.Backup.Dir == "" {
		s.Print("Backups stay on the hosts' data disks, and are lost with them. To store them elsewhere, add `backups` to %s.", s.File.Path)
	}
	reports := func(err error) bool { return strings.HasPrefix(st.GetError(), err.Error()) }
	owed, hasFailed := s.pendingFile(), st.GetError() != "" && !reports(remote.ErrOtherWriter) && !reports(remote.ErrCold)
	if !s.recovery.HasKeys() { // only a cluster admin can ask for a backup, and the continuous one has the changes
		if hasFailed {
			s.Log("warning: the last backup failed: %s", st.GetError())
		}
		return nil
	}
	if st == nil || s.changes == 0 && !hasFailed && !hosts.Exists(owed) {
		return nil
	}
	if err := s.owe(); err != nil {
		return err
	}
	if st.GetUrl() != s.File.Backups && (reports(remote.ErrRolledBack) || reports(remote.ErrReplaced)) {
		s.Log("No backup is written, and agents are refused, until the nodes run with the file's `backups`.")
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, hosts.WaitTimeout)
	defer cancel()
	var r *cretov1.WriteRemoteBackupResponse
	err := s.atLeader(limited, "a leader to write a backup", func(l *leaderConn) (err error) {
		r, err = cretov1.NewRemoteBackupServiceClient(l.client).WriteRemoteBackup(limited, &cretov1.WriteRemoteBackupRequest{})
		if now := s.hosts.Probe(ctx, l.Addr)[0]; err != nil && now.Leads() && now.Status.GetTerm() == l.Status.GetTerm() {
			return errors.New(status.Convert(err).Message()) // no election explains it, so do not repeat it
		}
		return err
	})
	switch {
	case err == nil:
		s.Log("Wrote the backup %s to %s.", r.GetName(), st.GetUrl())
		return os.Remove(owed)
	case limited.Err() != nil && ctx.Err() == nil:
		s.Log("The backup to %s has not finished yet. `creto doctor` shows its result.", st.GetUrl())
		return os.Remove(owed)
	}
	return fmt.Errorf("the changes are applied, but no backup has them yet: %s; fix that, and run setup again", status.Convert(err).Message())
}

// pendingFile marks a change that no backup has yet.
func (s backups) pendingFile() string { return filepath.Join(s.dir, "backup-pending") }

func (s backups) owe() error { return os.WriteFile(s.pendingFile(), nil, 0o600) }

// writeAfterRotation makes sure of a backup that an old recovery file cannot restore. Without a
// bucket, it comes to this machine.
func (s backups) writeAfterRotation(ctx context.Context) error {
	if s.File.Backups != "" {
		return s.owe()
	}
	name := filepath.Join(s.dir, time.Now().UTC().Format("20060102T150405Z"))
	err := s.atLeader(ctx, "a backup", func(l *leaderConn) error {
		if err := l.download(ctx, &cretov1.BackupRequest{}, name+".creto-backup"); err != nil {
			return err
		}
		return l.download(ctx, &cretov1.BackupRequest{Keyring: true}, name+".creto-keyring")
	})
	if err != nil {
		return fmt.Errorf("take a backup after the rotation: %w", err)
	}
	s.Print("Wrote the backup %s.creto-backup and its keyring. Store both, and delete the keyring by the deadline of any erasure.", name)
	return nil
}

// download writes one file of a backup, whole or not at all.
func (l *leaderConn) download(ctx context.Context, req *cretov1.BackupRequest, path string) error {
	stream, err := cretov1.NewMaintenanceServiceClient(l.client).Backup(ctx, req)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".backup-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if _, err := f.Write(chunk.GetData()); err != nil {
			return err
		}
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return durable.Rename(f.Name(), path)
}
