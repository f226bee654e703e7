package scan

import (
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Run runs a scan for a call, and sends its progress in the messages that news makes.
func Run[M, R any](q *Queue, stream grpc.ServerStreamingServer[M], tenant []byte, news func(done, total uint64) *M, read func(Progress) (R, error)) (R, error) {
	var id nhi.ID
	copy(id[:], tenant)
	p, end := q.Begin(stream.Context(), id, func(done, total uint64) error { return stream.Send(news(done, total)) })
	defer end()
	r, err := read(p)
	if errors.Is(err, ErrTooLong) {
		err = status.Error(codes.OutOfRange, ErrTooLong.Error())
	}
	return r, err
}

// Answer is Run for a call whose last message is the answer.
func Answer[M any](q *Queue, stream grpc.ServerStreamingServer[M], tenant []byte, news func(*cretov1.Progress) *M, read func(Progress) (*M, error)) error {
	m, err := Run(q, stream, tenant, func(done, total uint64) *M { return news(&cretov1.Progress{Done: done, Total: total}) }, read)
	if err != nil {
		return err
	}
	return stream.Send(m)
}
