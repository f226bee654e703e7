package workstore

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

var key = &Key{ID: ID{nhi.ID{1}, 7, nhi.Digest{2}}, Secret: [32]byte{3}}

// A cluster is three stores.
type cluster struct {
	stores [3]*Store
	down   [3]bool
	now    time.Time
	free   uint64
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{now: time.Now(), free: 1 << 40}
	for i := range c.stores {
		peers := func() (sources []Source) {
			for j, peer := range c.stores {
				if j == i {
					continue
				}
				sources = append(sources, func(ctx context.Context, req *cretov1.ReadWorkCopyRequest) (*cretov1.ReadWorkCopyResponse, error) {
					if c.down[j] {
						return nil, errors.New("down")
					}
					return peer.ReadCopy(ctx, req)
				})
			}
			return sources
		}
		c.stores[i] = &Store{
			Dir: t.TempDir(), Peers: peers, Log: slog.Default(),
			Free: func() (uint64, bool) { return c.free, true }, Now: func() time.Time { return c.now },
		}
	}
	return c
}

// save sends each part twice, as a node may.
func (c *cluster) save(sequence uint64, data []byte, servers ...int) (err error) {
	parts := slices.Collect(slices.Chunk(data, savedwork.PartSize))
	if len(parts) == 0 {
		parts = append(parts, nil)
	}
	for _, i := range servers {
		for n, part := range parts {
			req := &cretov1.WriteRunWorkRequest{Sequence: sequence, Part: uint32(n), Data: part, Last: n == len(parts)-1}
			err = errors.Join(err, c.stores[i].Write(key, req), c.stores[i].Write(key, req))
		}
	}
	return err
}

func (c *cluster) fetch(t *testing.T, server int, key *Key) (data []byte, _ error) {
	for part, err := range savedwork.Parts(key.ID.Tenant, key.ID.Claim, func(req *cretov1.ReadRunWorkRequest) (*cretov1.ReadRunWorkResponse, error) {
		return c.stores[server].Read(t.Context(), key, req.GetSequence(), req.GetPart())
	}) {
		if err != nil {
			return nil, err
		}
		data = append(data, part.GetData()...)
	}
	return data, nil
}

func (c *cluster) want(t *testing.T, server int, want []byte) {
	t.Helper()
	if got, err := c.fetch(t, server, key); !bytes.Equal(got, want) || want == nil && !errors.Is(err, ErrNoWork) {
		t.Fatalf("server %d: got %d bytes and the error %v, want %d bytes", server, len(got), err, len(want))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func work(size int) []byte { return bytes.Repeat([]byte("marker "), size/7+1)[:size] }

func TestLatestSaveOutlastsOneServer(t *testing.T) {
	for _, size := range []int{1, savedwork.PartSize, savedwork.PartSize + 1, 2 * savedwork.PartSize} {
		c := newCluster(t)
		check(t, c.save(1, []byte("earlier"), 0, 1, 2))
		check(t, c.save(2, work(size), 1, 2)) // server 0 is away
		check(t, c.save(1, []byte("late"), 1, 2))
		c.down[1] = true
		c.want(t, 0, work(size))
		c.want(t, 2, work(size))
		if _, err := c.stores[0].Read(t.Context(), key, 1, 1); status.Code(err) == codes.OK {
			t.Error("got a second part of the earlier save")
		}
		if _, err := c.stores[2].Read(t.Context(), key, 1, 0); status.Code(err) != codes.Aborted {
			t.Errorf("got the error %v for a replaced save", err)
		}
		check(t, c.save(3, nil, 2)) // the git host has everything
		c.want(t, 0, nil)
	}
}

func TestUnfinishedSaveReplacesNothing(t *testing.T) {
	c := newCluster(t)
	s := c.stores[0]
	check(t, c.save(1, []byte("earlier"), 0))
	check(t, s.Write(key, &cretov1.WriteRunWorkRequest{Sequence: 2, Data: work(savedwork.PartSize)}))
	for name, req := range map[string]*cretov1.WriteRunWorkRequest{
		"after a gap":      {Sequence: 2, Part: 2, Data: work(1), Last: true},
		"short":            {Sequence: 2, Part: 1, Data: work(1)},
		"beyond the limit": {Sequence: 2, Part: savedwork.MaxSize / savedwork.PartSize, Data: work(1), Last: true},
	} {
		if s.Write(key, req) == nil {
			t.Errorf("a part was taken that is %s", name)
		}
	}
	c.now = c.now.Add(time.Hour)
	s.sweep(t.Context(), func(context.Context, ID) bool { return false })
	c.want(t, 0, []byte("earlier"))
	if files, _ := os.ReadDir(s.Dir); len(files) != 1 || len(s.files) != 1 || s.files[s.path(key.ID)].size != sizeOf(s.path(key.ID)) {
		t.Errorf("got the files %v and the usage %v, want only the finished save", files, s.files)
	}
}

func TestFilesAreEncryptedAndChecked(t *testing.T) {
	c := newCluster(t)
	data := work(savedwork.PartSize + 100)
	check(t, c.save(1, data, 0, 1))
	path := c.stores[0].path(key.ID)
	file, err := os.ReadFile(path)
	if err != nil || bytes.Contains(file, []byte("marker")) {
		t.Fatalf("got the error %v, or plain text", err)
	}
	if _, err := c.fetch(t, 0, &Key{ID: key.ID}); status.Code(err) != codes.DataLoss {
		t.Errorf("got the error %v with another key", err)
	}
	file[len(file)-1]++
	check(t, os.WriteFile(path, file, 0o600))
	c.want(t, 0, data)
	c.down[1] = true
	if _, err := c.fetch(t, 0, key); err == nil {
		t.Error("a damaged copy was read")
	}
}

func TestExpiredAndErasedWorkIsDeleted(t *testing.T) {
	c := newCluster(t)
	check(t, c.save(1, work(10), 0, 1))
	sweep := func(server int, erased bool) (files int) {
		c.stores[server].sweep(t.Context(), func(_ context.Context, id ID) bool { return erased && id == key.ID })
		entries, _ := os.ReadDir(c.stores[server].Dir)
		return len(entries)
	}
	c.now = c.now.Add(7*24*time.Hour - time.Hour)
	if sweep(0, false) != 1 || sweep(1, true) != 0 {
		t.Error("within the week, exactly the erased copy must be deleted")
	}
	c.want(t, 0, work(10))
	c.now = c.now.Add(2 * time.Hour)
	c.want(t, 0, nil)
	if sweep(0, false) != 0 {
		t.Error("the file outlasts its week")
	}
}

func TestStoreLeavesRoomForTheLedger(t *testing.T) {
	c := newCluster(t)
	c.free = 12 * savedwork.PartSize
	check(t, c.save(1, work(savedwork.PartSize), 0))
	if err := c.save(2, work(2*savedwork.PartSize), 0); err == nil {
		t.Error("the store took more than it left free")
	}
	c.want(t, 0, work(savedwork.PartSize))
	check(t, c.save(3, work(10), 0))
}

func TestNobodyCanFillTheStoreForOthers(t *testing.T) {
	const disk, size = 200_000, 1000
	for name, c := range map[string]struct {
		greedy func(n byte) Owner
		other  Key
	}{
		"an agent": {func(byte) Owner { return Owner{nhi.ID{1}, nhi.ID{1}} }, Key{Owner: Owner{nhi.ID{2}, nhi.ID{1}}}},
		"a person": {func(n byte) Owner { return Owner{nhi.ID{1, n}, nhi.ID{1}} }, Key{Owner: Owner{nhi.ID{2}, nhi.ID{2}}}},
		"a tenant": {func(n byte) Owner { return Owner{nhi.ID{1, n}, nhi.ID{1, n}} }, Key{ID: ID{Tenant: nhi.ID{2}}}},
	} {
		dir := t.TempDir()
		free := func() (uint64, bool) {
			left := int64(disk)
			files, _ := os.ReadDir(dir)
			for _, file := range files {
				left -= sizeOf(filepath.Join(dir, file.Name()))
			}
			return uint64(left), true
		}
		var s *Store
		restart := func() {
			s = &Store{Dir: dir, Free: free, Now: time.Now, Log: slog.Default()}
			s.removeExpired()
		}
		save := func(key *Key) error {
			return s.Write(key, &cretov1.WriteRunWorkRequest{Sequence: 1, Data: work(size), Last: true})
		}
		saveGreedily := func(n byte) error { return save(&Key{ID: ID{Claim: uint64(n)}, Owner: c.greedy(n)}) }
		restart()
		n := byte(1)
		for saveGreedily(n) == nil {
			n++
		}
		restart()
		if err := saveGreedily(n); status.Code(err) != codes.FailedPrecondition || n < 20 {
			t.Errorf("%s: got the error %v for save %d after a restart, want a refusal after 20 or more", name, err, n)
		}
		if err := save(&c.other); err != nil {
			t.Errorf("%s has blocked the save of another: %v", name, err)
		}
	}
}

func TestWeekFollowsTheStoresClock(t *testing.T) {
	c := newCluster(t)
	s := c.stores[0]
	c.now = c.now.Add(30 * 24 * time.Hour)
	check(t, s.Write(key, &cretov1.WriteRunWorkRequest{Sequence: 1, Data: work(savedwork.PartSize)}))
	s.removeExpired()
	check(t, s.Write(key, &cretov1.WriteRunWorkRequest{Sequence: 1, Part: 1, Data: work(1), Last: true}))
	c.now = c.now.Add(Retention - time.Hour)
	if len(s.removeExpired()) != 1 {
		t.Error("the save was deleted within its week")
	}
	c.now = c.now.Add(2 * time.Hour)
	if len(s.removeExpired()) != 0 {
		t.Error("the save outlasts its week")
	}
}
