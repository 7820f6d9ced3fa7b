# Prints the images that a container uses or that have a name, in the order in which they get room: the used ones, then the newest
# of each repository, then the second newest. The inputs are {containers} and {images}, as Docker inspects them.
#
# The fields of a line: id, bytes, digest, names, and whether it is used.

def repository: sub("(@.*|:[^:/]*)$"; "");

add | [.containers[].Image] as $used
| .images | unique_by(.Id) | map(.is_used = IN(.Id; $used[]) | .RepoTags //= [] | .RepoDigests //= [] | select(.is_used or .RepoTags != []))
| [group_by(.RepoTags[0] // "" | repository)[] | sort_by(.Created) | reverse | to_entries[] | .value + {rank: .key}]
| sort_by((.is_used | not), .rank, .Size)[]
| [.Id, .Size, .RepoDigests[0] // "", (.RepoTags | join(" ")), .is_used]
| map(tostring) | join("\u001f")
