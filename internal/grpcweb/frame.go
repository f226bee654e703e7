// Package grpcweb carries unary and server-streaming gRPC calls over HTTP/1.1, in the binary format
// of gRPC-Web.
//
// It has one extension, because proxies end silent responses: a client that sends heartbeatHeader
// gets an empty heartbeat frame at intervals.
package grpcweb

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Prefix is the path below which methods are served, as in /grpc/creto.v1.LedgerService/GetTrust.
const Prefix = "/grpc"

const (
	contentType       = "application/grpc-web+proto"
	heartbeatHeader   = "Creto-Heartbeat"
	heartbeatInterval = 10 * time.Second
	maxResponse       = 8 << 20 // bytes of one message

	frameMessage, frameHeartbeat, frameTrailer = 0x00, 0x40, 0x80
)

// rawMessage returns a message that keeps its encoding as unknown fields.
func rawMessage(data []byte) proto.Message {
	m := new(emptypb.Empty)
	m.ProtoReflect().SetUnknown(data)
	return m
}

func frame(kind byte, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data))), data...)
}

// readFrame allocates memory as bytes arrive, so a false length costs nothing.
func readFrame(r io.Reader, limit int) (kind byte, data []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	size := int64(binary.BigEndian.Uint32(head[1:]))
	if size > int64(limit) {
		return 0, nil, status.Errorf(codes.ResourceExhausted, "the message has %d bytes, and the limit is %d", size, limit)
	}
	if data, err = io.ReadAll(io.LimitReader(r, size)); err == nil && int64(len(data)) < size {
		err = io.ErrUnexpectedEOF
	}
	return head[0], data, err
}

func formatTrailer(st *status.Status) []byte {
	text := fmt.Appendf(nil, "grpc-status: %d\r\ngrpc-message: %s\r\n", st.Code(), url.PathEscape(st.Message()))
	if details, err := proto.Marshal(st.Proto()); err == nil && len(st.Proto().GetDetails()) > 0 {
		text = fmt.Appendf(text, "grpc-status-details-bin: %s\r\n", base64.RawStdEncoding.EncodeToString(details))
	}
	return text
}

func formatMetadata(md metadata.MD) (text []byte) {
	for name, values := range md {
		text = fmt.Appendf(text, "%s: %s\r\n", name, values[0])
	}
	return text
}

// trailerFields returns the fields of a trailer frame, by their names in lower case.
func trailerFields(text string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, ":")
		fields[strings.ToLower(name)] = strings.TrimSpace(value)
	}
	return fields
}

// parseTrailer returns a call's error, or io.EOF if it succeeded.
func parseTrailer(text string) error {
	fields := trailerFields(text)
	code, codeErr := strconv.ParseUint(fields["grpc-status"], 10, 8)
	message, messageErr := url.PathUnescape(fields["grpc-message"])
	details, detailsErr := base64.RawStdEncoding.DecodeString(strings.TrimRight(fields["grpc-status-details-bin"], "="))
	st := status.New(codes.Unknown, "").Proto()
	if err := errors.Join(codeErr, messageErr, detailsErr, proto.Unmarshal(details, st)); err != nil {
		return status.Errorf(codes.Internal, "malformed gRPC-Web trailer: %v", err)
	}
	if st.Code, st.Message = int32(code), message; code == 0 {
		return io.EOF
	}
	return status.ErrorProto(st)
}
