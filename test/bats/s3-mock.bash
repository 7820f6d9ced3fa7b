# s3-mock: test/s3-mock.py as the storage of backup-host. Its files are in the directory s3.
# shellcheck shell=bash

# start_s3_mock: sets $endpoint and $repo.
start_s3_mock() {
    mkdir s3
    endpoint=http://$(free_loopback):$(free_port)
    local address=${endpoint#http://}
    start_daemon s3 /usr/bin/python3 "$CX_ROOT/test/s3-mock.py" "${address%:*}" "${address#*:}" "$PWD/s3"
    unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN AWS_PROFILE
    printf '%s\n' '[default]' 'aws_access_key_id = test' 'aws_secret_access_key = test' >s3/credentials
    export AWS_SHARED_CREDENTIALS_FILE=$PWD/s3/credentials
    # shellcheck disable=SC2034 # for the tests
    repo="s3://backups?endpoint=$endpoint"
    wait_until 10 test -e s3/requests
}
