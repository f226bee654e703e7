package guest

// TmpPlaceholder is a file that the node adds to every image and the first process removes. If /tmp
// were empty at boot, gVisor would mount a file system there that is outside the disk limit.
const TmpPlaceholder = "/tmp/.creto-placeholder"
