package refusal

import (
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
)

const hintKey = "hint"

// Status returns a gRPC status with details.
func Status(code codes.Code, message string, details ...protoadapt.MessageV1) *status.Status {
	st := status.New(code, message)
	if detailed, err := st.WithDetails(details...); err == nil {
		return detailed
	}
	return st
}

// Info returns the status detail that has a machine-readable reason. hint may be empty.
func Info(reason, hint string) *errdetails.ErrorInfo {
	info := &errdetails.ErrorInfo{Reason: reason, Domain: "creto"}
	if hint != "" {
		info.Metadata = map[string]string{hintKey: hint}
	}
	return info
}

// HintOf returns the hint in a gRPC error, or "" if it has none.
func HintOf(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.GetMetadata()[hintKey]
		}
	}
	return ""
}
