# Prints the file systems that are too small for some packages. Input: the lines of `dpkg-deb -c`. $free: the lines of df, with the
# free bytes and the mount point. $initrds: the sizes of the present initrds, since each new kernel gets one, too.
def megabytes: "\(. / 1e6 | ceil) MB";

([$free / "\n" | .[] | capture("^ *(?<bytes>[0-9]+) (?<path>.*)") | .bytes |= tonumber] | sort_by(.path | -length)) as $mounts
| ([$initrds / "\n" | .[] | tonumber] | max // 0) as $initrd
| [inputs | select(startswith("-")) | (. / " " - [""]) as [$mode, $owner, $size, $day, $time, $name]
   | ($name | ltrimstr(".") | if startswith("/lib/") then "/usr" + . else . end) as $path
   | {mount: first($mounts[] | select(.path as $point | $point == "/" or ($path | startswith($point + "/")))),
      bytes: (($size | tonumber) + if $path | startswith("/boot/vmlinuz-") then $initrd else 0 end)}]
| [group_by(.mount.path)[] | (map(.bytes) | add) as $needed | .[0].mount | select(.bytes < $needed)
   | "\(.path) has \(.bytes | megabytes) free, and needs \($needed | megabytes)"]
| join("; ")
