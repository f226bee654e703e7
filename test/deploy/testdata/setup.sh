# Gives a test host what the guide assumes: the user "alice" with sudo, and OpenSSH with known keys.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin

if command -v creto || getent passwd creto || [[ -e /var/lib/creto ]]; then
	echo "the host is not empty"
	exit 1
fi
for deb in /mnt/debian/*.deb; do
	dpkg-deb --fsys-tarfile "$deb" | tar -x -C / --exclude=./usr/share ./usr
done
chmod 1777 /tmp /var/tmp
mkdir -p /etc/pam.d /etc/ssh /var/backups
mount -t tmpfs -o mode=755 tmpfs /var/backups # the manual deployment asks for other storage there

useradd --user-group --create-home --shell /bin/bash --password '*' alice
printf '%s required pam_permit.so\n' auth account session >/etc/pam.d/sudo
printf 'Defaults secure_path=/usr/sbin:/usr/bin\nalice ALL=(ALL) NOPASSWD: ALL\n' >/etc/sudoers
install -d -o alice -m 0700 ~alice/.ssh
install -o alice -m 0600 /mnt/ssh/user ~alice/.ssh/id_ed25519
install -o alice -m 0600 /mnt/ssh/user.pub ~alice/.ssh/authorized_keys
echo "* $(</mnt/ssh/host.pub)" >/etc/ssh/ssh_known_hosts

# serve starts the SSH server and keeps the host running.
serve() {
	useradd --system sshd
	install -m 0600 /mnt/ssh/host /etc/ssh/ssh_host_ed25519_key
	cat >/etc/ssh/sshd_config <<-X
		HostKey /etc/ssh/ssh_host_ed25519_key
		KexAlgorithms curve25519-sha256
		PasswordAuthentication no
		Subsystem sftp internal-sftp
	X
	systemd-run --quiet --unit=ssh -p Type=notify -p RuntimeDirectory=sshd /usr/sbin/sshd -D
	echo "SSH is ready"
	exec journalctl --follow --output=cat --unit=creto
}

# follow runs /mnt/guide.sh as alice, in a directory that holds a copy of /mnt/work. It then copies
# the directory to /mnt/result. A file answers the passphrase prompts.
follow() {
	cp -r /mnt/work /mnt/guide.sh ~alice
	echo 'correct horse battery staple' >~alice/passphrase
	chown -R alice: ~alice
	cd ~alice/work
	setpriv --reuid=alice --regid=alice --init-groups --reset-env \
		env CRETO_PASSPHRASE_FILE=/home/alice/passphrase bash -veuo pipefail ../guide.sh
	rm -f ./*.deb
	cp -r . /mnt/result
	echo "The guide succeeded"
}
