# Becomes the init process of a machine, in its new namespaces: boot.sh IMAGE SHARED NAME.
# The current directory holds the machine's disk, an overlay of the image.
[ $$ = 1 ]
mkdir -p disk work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=$PWD/disk,workdir=$PWD/work" root
cd root
echo "$3" > etc/hostname
# As after Debian's installer, the machine's own name resolves to 127.0.1.1.
printf '%s\n' '127.0.0.1 localhost' "127.0.1.1 $3" '10.0.0.1 hub.example.com' > etc/hosts
for number in 1 2 3; do
  [ "machine$number" = "$3" ] || echo "10.0.0.$number machine$number" >> etc/hosts
done
mount -t tmpfs -o mode=755 tmpfs dev
mkdir -p dev/pts shared .host
cp -a /dev/{null,zero,full,random,urandom,tty} dev/
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
cat /proc/sys/kernel/random/uuid > dev/.boot_id
mount --bind dev/.boot_id proc/sys/kernel/random/boot_id
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount --bind "$2" shared
pivot_root . .host
hash -r
umount -l /.host
mount --make-rshared /
echo isolated
read -r _ # the test connects the network
# The machines share the host's kernel and clock.
exec env -i container=other /usr/bin/setpriv \
  --bounding-set -sys_time,-sys_module,-sys_rawio,-mknod,-syslog,-audit_control,-audit_read \
  /lib/systemd/systemd < /dev/null > /dev/null 2>&1
