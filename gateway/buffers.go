package gateway

import (
	"bytes"
	"io"
	"math/bits"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
)

// freeBuffers holds zeroed buffers by capacity. Without it, every few large requests would cause a
// garbage collection.
var freeBuffers = map[int]*sync.Pool{16 << 10: {}, 32 << 10: {}, 64 << 10: {}, 128 << 10: {}, 256 << 10: {}, 512 << 10: {}, 1 << 20: {}}

// bufferSize returns the capacity of the buffer that newBuffer returns.
func bufferSize(size int) int {
	if rounded := 1 << bits.Len(uint(size-1)); freeBuffers[rounded] != nil {
		return rounded
	}
	return size
}

// newBuffer returns an empty buffer with room for size bytes.
func newBuffer(size int) []byte {
	size = bufferSize(size)
	if pool := freeBuffers[size]; pool != nil {
		if buf, ok := pool.Get().(*[]byte); ok {
			return (*buf)[:0]
		}
	}
	collectBefore(int64(size))
	return make([]byte, 0, size)
}

const (
	largeAllocation = 2 << 20
	collectInterval = 64 << 20
)

// largeBytes is the size of the large allocations since collectBefore last collected.
var largeBytes atomic.Int64

// collectBefore runs the garbage collector after every collectInterval bytes of large allocations. By
// default it waits until the heap has doubled, which doubles the memory of a gateway with full pools.
func collectBefore(size int64) {
	if size >= largeAllocation && largeBytes.Add(size) >= collectInterval && largeBytes.Swap(0) >= collectInterval {
		runtime.GC()
	}
}

// freeBuffer erases a buffer for reuse, possibly by another agent. Nothing may refer to it any more.
func freeBuffer(buf []byte) {
	if pool := freeBuffers[cap(buf)]; pool != nil {
		clear(buf[:cap(buf)])
		pool.Put(&buf)
	}
}

// requestBuffers are the reusable buffers that hold one request's body and its encoded copies.
type requestBuffers struct {
	held [][]byte

	mu    sync.Mutex // is held while a transport reads
	freed bool
}

// hold makes free responsible for a buffer, and returns it.
func (b *requestBuffers) hold(buf []byte) []byte {
	if freeBuffers[cap(buf)] != nil {
		b.held = append(b.held, buf)
	}
	return buf
}

func (b *requestBuffers) get(size int) []byte { return b.hold(newBuffer(size)) }

func (b *requestBuffers) free() {
	b.mu.Lock()
	b.freed = true
	b.mu.Unlock()
	for _, buf := range b.held {
		freeBuffer(buf)
	}
}

// protect makes reads of a request's body fail after free. A transport can still be sending a body
// after its call has ended, when the buffer may hold another agent's prompt.
func (b *requestBuffers) protect(req *http.Request, body []byte) {
	if len(b.held) > 0 {
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(protectedBody{b, bytes.NewReader(body)}), nil }
		req.Body, _ = req.GetBody()
	}
}

type protectedBody struct {
	buffers *requestBuffers
	rest    *bytes.Reader
}

func (r protectedBody) Read(p []byte) (int, error) {
	r.buffers.mu.Lock()
	defer r.buffers.mu.Unlock()
	if r.buffers.freed && r.rest.Len() > 0 {
		return 0, http.ErrBodyReadAfterClose
	}
	return r.rest.Read(p)
}
