# The rules of restore-images: which containers of a restore get which image. That script explains the plan.

def is_within($folder): . == $folder or startswith($folder + "/");
def overlaps($path): . as $own | is_within($path) or ($path | is_within($own));
def short: sub(".*sha256:"; "")[:12];
def repository: sub("(@.*|:[^:/]*)$"; "");
def is_after($time): .[:19] >= $time[:19];

# Of what `docker container inspect` says.
def container:
    (.Config.Labels // {}) as $labels
    | {id: .Id, name: .Name[1:], image: .Image, image_name: .Config.Image, created: .Created, is_running: .State.Running, pid: .State.Pid,
       project: (if $labels["com.docker.compose.oneoff"] == "True" then null else $labels["com.docker.compose.project"] end),
       service: $labels["com.docker.compose.service"], hash: $labels["com.docker.compose.config-hash"],
       restarts: (.HostConfig.RestartPolicy.Name | IN("always", "unless-stopped")), is_read_only: .HostConfig.ReadonlyRootfs,
       written: [.Mounts[]? | select(.RW).Source | select(test("^/[^/]+/[^/]"))],
       mounted: ([.Mounts[]?.Destination] + (.HostConfig.Tmpfs // {} | keys) | map(rtrimstr("/")))};

def of_project($project): map(select(.project == $project.project));

# Gives the item of `wanted` for {service, image_name}, or null. A backup of 0.7.0 names no services.
def wanted_by($project):
    . as {$service, $image_name} | $project.wanted
    | first((.[] | select(IN($service; .services[]?))), (.[] | select(.name == $image_name)),
            (.[] | select(.services == null and (.name | repository) == ($image_name | repository))), null);

def is_spared($project): IN(.service; $project.spared[]);

# ---- look

def described_projects:
    .[] | . as $service | first(.checks[]?.exec | arrays | select((.[0] | endswith("/compose")) and .[1] == "check"))
    | {service: $service.name, project: .[2], directory: first(.[] | select(startswith("--directory="))[12:]), required: (.[3:] | map(select(startswith("-") | not))),
       dumped: [$service.backup.streams[]?.load | arrays | select(.[1] == "load")[3]]};

def noted_images:
    [.needs | select(.version == 1).needs[] | select(.kind == "image" and (.digest | type) == "string")
     | {name, services, digest, id: (.id // (.digest | sub(".*@"; "")))} | select(.id | test("\\Asha256:[0-9a-f]{64}\\z"))];

# An earlier image must not meet a later database, so files alone count only if they are the project's directory, or if it has no dumps.
# A server that runs keeps its image, since its files stay.
def projects_of_restore($services; $containers):
    . as $plan | $services | described_projects | . as $project
    | [$plan.backups[] | select(.service == $project.service)] as $backups | select($backups != [])
    | ($containers | of_project($project)) as $own
    | ($plan.is_whole or any($backups[].path | strings; . as $path | $project.directory | is_within($path))) as $has_files
    | . + {$has_files, is_whole: $plan.is_whole, at: $backups[0].at, wanted: ($backups[0] | noted_images), kept: "\(.project).old-\($plan.id)",
           spared: (if $plan.is_whole then [] else [$own[] | select(.is_server).service] end),
           may_replace: ($plan.may_replace and ($has_files or any($backups[]; .has_database)
               or (.dumped == [] and any($backups[].path | strings; . as $path | any($own[].written[]; overlaps($path))))))}
    | [$plan.noted[]? | select(.project == $project.project)] as [$earlier]
    | .before = ($earlier.before // ($own | map({id, name, service, image, image_name, digest, is_running})))
    | .began_at = ($earlier.began_at // (now | todate))
    | .is_begun = ($earlier != null);

def projects_of_take_back:
    . as $plan | .noted[]
    | . + {at: .began_at, spent: .kept, kept: "\(.project).since-\($plan.id)", may_replace: $plan.may_replace, is_begun: true, required: [],
           wanted: (.before | map({name: .image_name, services: [.service], id: .image, digest}))};

def is_needed($project): . as $image | .services == null or any(.services[]; IN($project.spared[]) | not);

def differs($project): wanted_by($project).id != .image;

def has_work($containers):
    . as $project | ($containers | of_project($project)) as $own
    | .may_replace and (.is_begun or (.is_whole and $own != [])
        or (.wanted != [] and (any($own[]; differs($project) and (is_spared($project) | not))
            or any(.wanted[]; is_needed($project) and (IN(.id; $own[].image) | not)))));

def tell_difference($project):
    wanted_by($project) as $wanted | "\(.image_name) (\(.image | short))" as $has
    | ($project.may_replace and (is_spared($project) | not) and ($wanted.is_missing | not)) as $is_replaced
    | {container: .name, is_replaced: ($is_replaced and ($wanted != null or $project.has_files)), message: (
        if $wanted == null then "the container \(.name), with the image \($has), did not exist at that time"
        elif $is_replaced then "the container \(.name) gets the image \($wanted.name) (\($wanted.id | short)) back, in place of \($has)"
            + if $wanted.name == .image_name then "; the tag does not move, so `docker compose up` would undo that" else "" end
        else "the container \(.name) keeps the image \($has), which is \(if $project.spent then "not" else "newer than" end) the one of that time, "
            + "\($wanted.name) (\($wanted.id | short))" + if $project.may_replace or is_spared($project) then "" else "; it may change the restored data again" end
        end)};

# A container of no described project is only named. The rest of the host says which image it had, if the restore has opened that.
def tell_other($plan):
    . as $container | [$plan.containers_then[]? | select(.name == $container.name).image] as [$earlier]
    | select(any($plan.users[]; .container == $container.name) or any($plan.backups[].path | strings; . as $path | any($container.written[]; overlaps($path))))
    | select(if $earlier then $earlier != .image else any($plan.backups[]; .at as $at | $container.created | is_after($at)) end)
    | {container: .name, is_replaced: false,
       message: ("the container \(.name) keeps the image \(.image_name) (\(.image | short)), which "
           + if $earlier then "is newer than the one of that time (\($earlier | short))" else "may be newer than the data: the container was made later" end)};

def as_user: {name: "the container \(.name)", container: .name, engine: "docker", project};

def add_users($containers): .users += [.users as $users | $containers[] | select(IN(.name; $users[].container) | not) | as_user];

def finish_look($containers):
    . as $plan
    | .images = [(.projects[] as $project | select($project.wanted != []) | $containers | of_project($project)[] | select(differs($project)) | tell_difference($project)),
                 ($containers[] | select($plan.takes_back or IN(.project; $plan.projects[].project) | not) | tell_other($plan))]
    | .projects |= map(select(has_work($containers)))
    | add_users([.projects[] as $project | $containers | of_project($project)[] | select(.is_running and (.is_server | not))])
    | del(.backups, .containers_then, .noted);

# ---- switch; the input is a project, and $model is what `compose model` prints

def hold_images($model):
    . as $project | $model[] | select(is_spared($project) | not)
    | . + ({service, image_name: .name} | wanted_by($project) | values | select(.is_missing | not) | {id});

# A container that a deploy has added would run its image on the earlier data.
def is_added($project; $model): $project.has_files and (IN(.service; $model[].service) | not) and (.created | is_after($project.at));

# Gives the containers that go. The load of a whole dump makes its container anew.
def outdated($model; $containers):
    . as $project | [hold_images($model)] as $held
    | $containers | of_project($project)[] | select(is_spared($project) | not) | . as $container
    | select(is_added($project; $model) or ($project.is_whole and IN(.service; $project.dumped[]))
        or any($model[]; .service == $container.service and .hash != $container.hash)
        or any($held[]; .service == $container.service and .id != $container.image));

def services_to_create($model; $containers):
    . as $project | [$containers | of_project($project)[].service] as $present
    | [outdated($model; $containers).service, (select(.is_whole) | $present[]), ((.wanted[].services[]?, .required[]) | select(IN($present[]) | not))]
    | unique[] | select(IN($model[].service) and ({service: .} | is_spared($project) | not));

# Gives the containers that are to run: those that did, those that the project's check demands, and those that a deploy had removed.
def to_start($containers; $is_up):
    . as $project | $containers | of_project($project)[] | .service as $service
    | select((.is_running or is_spared($project) or ($project.is_whole and IN($service; $project.dumped[])) | not)
        and (any($project.before[]; .service == $service and .is_running)
            or ($is_up and (IN($service; $project.required[]) or (.restarts and (IN($service; $project.before[].service) | not))))));

# The input is the plan. A container that is gone is not started, and one that was not there is.
def renew_users($project; $containers; $is_up):
    .users |= map(select(.project != $project.project or .container == null or IN(.container; $containers[].name)))
    | add_users([$project | to_start($containers; $is_up)]);

# The input is what Docker lists as the changes of $container. Gives the paths to keep, unless they are only the places of its mounts.
def own_paths($container):
    ($container.mounted + ["/run", "/dev", "/usr/sbin/docker-init", "/sbin/docker-init"]) as $mounted
    | [.[]? | select(.Kind != 2).Path | select(. as $path | any($mounted[]; . as $top | $path | is_within($top)) | not)]
    | select(any(.[]; . as $path | any($mounted[]; is_within($path)) | not))[];
