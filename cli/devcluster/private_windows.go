package devcluster

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

// checkPrivate checks that only this user, administrators and the system own or can write to the
// file.
func checkPrivate(f *os.File) error {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return fmt.Errorf("get the current user: %w", err)
	}
	trusted := func(id *windows.SID) bool {
		return id.Equals(user.User.Sid) || id.IsWellKnown(windows.WinBuiltinAdministratorsSid) ||
			id.IsWellKnown(windows.WinLocalSystemSid) || id.IsWellKnown(windows.WinCreatorOwnerRightsSid)
	}
	security, err := windows.GetSecurityInfo(windows.Handle(f.Fd()), windows.SE_FILE_OBJECT,
		windows.OWNER_SECURITY_INFORMATION|windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return fmt.Errorf("read the permissions of %s: %w", f.Name(), err)
	}
	if owner, _, err := security.Owner(); err != nil || owner == nil || !trusted(owner) {
		return fmt.Errorf("%s belongs to another user", f.Name())
	}
	writable := fmt.Errorf("%s is writable by other users", f.Name())
	acl, _, err := security.DACL()
	if err != nil || acl == nil { // without a list, everybody has access
		return writable
	}
	const write = windows.FILE_WRITE_DATA | windows.FILE_APPEND_DATA | windows.DELETE |
		windows.WRITE_DAC | windows.WRITE_OWNER | windows.GENERIC_WRITE | windows.GENERIC_ALL
	for i := range uint32(acl.AceCount) {
		var ace *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(acl, i, &ace); err != nil {
			return fmt.Errorf("read the permissions of %s: %w", f.Name(), err)
		}
		allows := ace.Header.AceType == windows.ACCESS_ALLOWED_ACE_TYPE && ace.Header.AceFlags&windows.INHERIT_ONLY_ACE == 0
		if allows && ace.Mask&write != 0 && !trusted((*windows.SID)(unsafe.Pointer(&ace.SidStart))) {
			return writable
		}
	}
	return nil
}

// checkMayCreateIn allows any directory, because new ones inherit its permissions.
func checkMayCreateIn(string) error { return nil }
