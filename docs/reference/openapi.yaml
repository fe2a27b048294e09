components:
  responses:
    Error:
      content:
        application/json:
          schema:
            properties:
              code:
                description: Connect's code.
                type: string
              details:
                items:
                  properties:
                    debug:
                      $ref: '#/components/schemas/ErrorDetail'
                    type:
                      type: string
                    value:
                      description: The message of that type in base64.
                      type: string
                  type: object
                type: array
              message:
                type: string
            type: object
      description: The call was refused, or has failed.
  schemas:
    AcceptReplicaRequest:
      properties:
        group:
          type: string
        replica:
          type: string
        volumes:
          description: 'None: all.'
          items:
            type: string
          type: array
      type: object
    AcceptReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    AcknowledgeRequest:
      properties:
        condition:
          description: The id of a condition, or a code for all present ones that have it.
          type: string
        duration:
          description: 0 takes an acknowledgement back.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        reason:
          type: string
      type: object
    AcknowledgeResponse:
      properties:
        conditions:
          description: Their ids.
          items:
            type: string
          type: array
        untilMs:
          description: 'Unix milliseconds; 0: it was taken back.'
          format: int64
          type: string
      type: object
    Acknowledgement:
      description: Acknowledgement says that a person knows of a condition.
      properties:
        by:
          type: string
        reason:
          type: string
        untilMs:
          description: Unix milliseconds.
          format: int64
          type: string
      type: object
    AddDiskRequest:
      properties:
        disks:
          description: PATH or NAME=PATH.
          items:
            type: string
          type: array
        domains:
          items:
            type: string
          type: array
        group:
          type: string
        init:
          type: boolean
      type: object
    AddDiskResponse:
      properties:
        disks:
          items:
            $ref: '#/components/schemas/DiskInfo'
          type: array
      type: object
    AddMirrorRequest:
      properties:
        apart:
          items:
            type: string
          type: array
        disks:
          items:
            type: string
          type: array
        volume:
          type: string
      type: object
    AddMirrorResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    AddNodeRequest:
      properties:
        node:
          $ref: '#/components/schemas/Node'
      type: object
    AddNodeResponse:
      properties:
        configRevision:
          format: uint64
          type: string
      type: object
    AddReplicaVolumesRequest:
      properties:
        existing:
          description: Secondaries may have volumes of these names and sizes, which are overwritten.
          type: boolean
        force:
          description: Although a Secondary does not answer.
          type: boolean
        group:
          type: string
        replica:
          type: string
        volumes:
          items:
            type: string
          type: array
      type: object
    AddReplicaVolumesResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    AddSecondaryRequest:
      properties:
        dryRun:
          type: boolean
        group:
          type: string
        replica:
          type: string
        secondary:
          $ref: '#/components/schemas/NewSecondary'
      type: object
    AddSecondaryResponse:
      properties:
        actions:
          items:
            type: string
          type: array
        notes:
          items:
            type: string
          type: array
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    AddToPoolRequest:
      properties:
        disks:
          description: Whole disks or directories, as NODE:PATH.
          items:
            type: string
          type: array
        dryRun:
          type: boolean
        erase:
          description: Those of the disks that may have data.
          items:
            type: string
          type: array
      type: object
    AddToPoolResponse:
      properties: {}
      type: object
    AdminWait:
      description: AdminWait is the situation in which a resource of which faults are not managed waits for an administrator. VCS's reasons plus one.
      enum:
        - ADMIN_WAIT_UNSPECIFIED
        - ADMIN_WAIT_OFFLINE_HUNG
        - ADMIN_WAIT_OFFLINE_INEFFECTIVE
        - ADMIN_WAIT_ONLINE_HUNG
        - ADMIN_WAIT_ONLINE_INEFFECTIVE
        - ADMIN_WAIT_UNEXPECTED_OFFLINE
        - ADMIN_WAIT_MONITOR_HUNG
      type: string
    AdviseRequest:
      properties:
        group:
          type: string
        replica:
          description: One of these two.
          type: string
        since:
          description: 'Unset: all that there is.'
          format: date-time
          type: string
        volumes:
          items:
            type: string
          type: array
      type: object
    AdviseResponse:
      properties:
        logSize:
          format: int64
          type: string
        samples:
          description: Oldest first. Old ones may be longer than new ones, and there may be gaps.
          items:
            $ref: '#/components/schemas/LoadSample'
          type: array
        size:
          description: 'Bytes: of the volumes, and of the replica''s log.'
          format: int64
          type: string
      type: object
    AnswerViewRequest:
      properties:
        epoch:
          description: Of the view.
          format: uint64
          type: string
      type: object
    AnswerViewResponse:
      properties: {}
      type: object
    ApplyRequest:
      properties:
        baseRevision:
          description: 'Refused unless this is the present revision; 0: any.'
          format: uint64
          type: string
        documents:
          $ref: '#/components/schemas/Configuration'
          description: Objects to put in place; each replaces the one with its kind and name.
        dryRun:
          description: Check and answer, but change nothing.
          type: boolean
        prune:
          description: Objects that the documents do not have are removed.
          type: boolean
      type: object
    ApplyResponse:
      properties:
        changes:
          items:
            $ref: '#/components/schemas/Change'
          type: array
        configRevision:
          description: Afterwards.
          format: uint64
          type: string
        notes:
          items:
            $ref: '#/components/schemas/Fault'
          type: array
      type: object
    ApplyServiceRequest:
      description: ApplyServiceRequest makes a service, or makes the difference come true. Its result is ServiceChanges.
      properties:
        acceptRecipe:
          description: Go on although the recipe has changed since the service was made.
          type: boolean
        noSchedules:
          description: The document has an empty list of schedules, or of sites. Otherwise an empty list keeps what is there.
          type: boolean
        noSites:
          type: boolean
        service:
          $ref: '#/components/schemas/Service'
      type: object
    ArbiterPoint:
      description: ArbiterPoint is a server that runs holdfast arbiter.
      properties:
        address:
          description: host:port
          type: string
        instance:
          description: 'Made when the arbiter''s store was made: another one is another arbiter that has forgotten everything.'
          type: string
        keyFingerprint:
          description: SHA-256 of the server's public key (SubjectPublicKeyInfo), 64 hexadecimal digits.
          type: string
      type: object
    Argument:
      description: Argument is a value that the text of a condition names.
      properties:
        bytes:
          description: Only one field of the choice "value" is set.
          format: int64
          type: string
        duration:
          description: Only one field of the choice "value" is set.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        list:
          $ref: '#/components/schemas/NameList'
          description: Only one field of the choice "value" is set.
        number:
          description: Only one field of the choice "value" is set.
          format: int64
          type: string
        text:
          description: Only one field of the choice "value" is set.
          type: string
      type: object
    Assurance:
      description: Assurance is how a promise, or an item of its evidence, stands.
      enum:
        - ASSURANCE_UNSPECIFIED
        - ASSURANCE_HOLDS
        - ASSURANCE_UNPROVEN
        - ASSURANCE_BROKEN
      type: string
    AtLeast:
      description: AtLeast requires some of several resources.
      properties:
        count:
          description: So many of them must be online, and may not fall below it.
          type: integer
        of:
          description: Resources of the same group.
          items:
            type: string
          type: array
      type: object
    AttachVolumeRequest:
      properties:
        here:
          description: 'On this node, whichever has the volume''s group. Else: wherever the group is imported.'
          type: boolean
        readOnly:
          type: boolean
        shared:
          description: 'With here: other nodes may write, too.'
          type: boolean
        standby:
          description: 'With here: beside the writer. Reads pass; writes wait until this node attaches the volume again without standby.'
          type: boolean
        takeFrom:
          description: 'With here, after standby: that node loses the volume in the same change. It must have flushed its writes.'
          type: string
        volume:
          type: string
      type: object
    AttachVolumeResponse:
      properties:
        device:
          description: The block device's link, stable for the volume.
          type: string
        kind:
          type: string
      type: object
    Attribute:
      description: Attribute declares one attribute of a type.
      properties:
        default:
          description: What an unset attribute stands for.
          type: string
        description:
          description: One sentence for the reference page.
          type: string
        kind:
          $ref: '#/components/schemas/AttributeKind'
          description: 'Unset: text.'
        looks:
          description: It only says how the resource is looked at, as a monitor program does. Where nothing else changes, it counts at once.
          type: boolean
        name:
          description: The name that resources and the agent use.
          type: string
        registered:
          description: A change while the resource is online calls attr_changed (RegList in Veritas).
          type: boolean
        required:
          description: Every resource must set it.
          type: boolean
        unique:
          description: No two resources of the cluster may have the same value.
          type: boolean
        words:
          description: 'The only values that are allowed; empty: all of its kind.'
          items:
            type: string
          type: array
      type: object
    AttributeKind:
      description: AttributeKind is the shape of an attribute's value.
      enum:
        - ATTRIBUTE_KIND_UNSPECIFIED
        - ATTRIBUTE_KIND_STRING
        - ATTRIBUTE_KIND_INTEGER
        - ATTRIBUTE_KIND_BOOLEAN
        - ATTRIBUTE_KIND_DURATION
        - ATTRIBUTE_KIND_COMMAND
        - ATTRIBUTE_KIND_PATH
        - ATTRIBUTE_KIND_PREFIX
        - ATTRIBUTE_KIND_LIST
        - ATTRIBUTE_KIND_MAP
      type: string
    AuditRequest:
      properties:
        action:
          description: '"delete the volume dg/data".'
          type: string
        details:
          description: '"force".'
          items:
            type: string
          type: array
        event:
          description: 'Set for what the volume manager has found or done by itself: the code of the event, whose message is object.'
          type: string
        failure:
          description: 'Why it failed; empty: it is done.'
          type: string
        from:
          description: 'The command''s event in parts. Older releases send none of these. Where the caller is; empty: on this node.'
          type: string
        object:
          description: 'What the request said: "volume dg/data, force".'
          type: string
        procedure:
          description: '"VolumeService/Delete".'
          type: string
        target:
          description: '"volume dg/data".'
          type: string
        timeMs:
          description: Unix milliseconds.
          format: int64
          type: string
        who:
          type: string
      type: object
    AuditResponse:
      properties: {}
      type: object
    AutoEnableGroupRequest:
      properties:
        group:
          type: string
        node:
          type: string
      type: object
    AutoEnableGroupResponse:
      properties: {}
      type: object
    AutoStartPolicy:
      description: AutoStartPolicy ranks the nodes on which a group may start by itself.
      enum:
        - AUTO_START_POLICY_UNSPECIFIED
        - AUTO_START_POLICY_ORDER
        - AUTO_START_POLICY_PRIORITY
        - AUTO_START_POLICY_LOAD
      type: string
    BackupInfo:
      properties:
        damage:
          description: 'Why it may not restore. Empty: nothing is known against it.'
          type: string
        id:
          description: 24 hexadecimal digits.
          type: string
        name:
          description: Of its series, for people.
          type: string
        read:
          description: Bytes that it has read from the volumes, and added to the repository.
          format: int64
          type: string
        sent:
          format: int64
          type: string
        series:
          description: The identity of its series.
          type: string
        service:
          description: 'The service whose definition it has. Empty: none.'
          type: string
        stored:
          description: By the store's clock.
          format: date-time
          type: string
        taken:
          description: The moment of its data, by the node's clock.
          format: date-time
          type: string
        volumes:
          items:
            $ref: '#/components/schemas/BackupVolume'
          type: array
      type: object
    BackupList:
      properties:
        backups:
          description: By series, the oldest first.
          items:
            $ref: '#/components/schemas/BackupInfo'
          type: array
      type: object
    BackupPruning:
      properties:
        bytes:
          format: int64
          type: string
        deleted:
          items:
            $ref: '#/components/schemas/BackupInfo'
          type: array
        dryRun:
          type: boolean
        kept:
          format: int64
          type: string
        locked:
          description: Objects that a lock keeps for now.
          format: int64
          type: string
        packs:
          description: What was deleted.
          format: int64
          type: string
      type: object
    BackupRequest:
      properties:
        authority:
          $ref: '#/components/schemas/Sealing'
          description: 'Not given: the backup has no keys.'
      type: object
    BackupResponse:
      properties:
        backup:
          contentEncoding: base64
          description: What holdfast cluster restore takes.
          type: string
        source:
          $ref: '#/components/schemas/Source'
      type: object
    BackupSchedule:
      properties:
        at:
          description: 'The time of day, as HH:MM, and its zone. Empty: UTC.'
          type: string
        drill:
          type: string
        drilled:
          description: When a drill has last passed, and what it has found.
          format: date-time
          type: string
        keep:
          description: 'Empty: it does not prune.'
          type: string
        name:
          description: A service, or the first of its volumes.
          type: string
        newest:
          description: 'The moment of the newest backup against which nothing is known. Unset: there is none.'
          format: date-time
          type: string
        node:
          description: 'The one that runs it. Empty: none, since its disk group is not imported.'
          type: string
        progress:
          description: Of the work under way. Only its node knows it.
          type: string
        proven:
          description: It has a good backup that is not too old, a drill has passed lately, and none has failed since.
          type: boolean
        repository:
          type: string
        timeZone:
          type: string
        troubles:
          description: 'Empty: nothing is wrong.'
          items:
            type: string
          type: array
      type: object
    BackupSchedules:
      properties:
        schedules:
          items:
            $ref: '#/components/schemas/BackupSchedule'
          type: array
      type: object
    BackupVerification:
      properties:
        damaged:
          items:
            $ref: '#/components/schemas/BackupInfo'
          type: array
        faults:
          description: One for each object that is bad or missing.
          items:
            type: string
          type: array
        packs:
          description: Those of all backups, and those of them that were read.
          format: int64
          type: string
        readBytes:
          format: int64
          type: string
        readPacks:
          format: int64
          type: string
      type: object
    BackupVolume:
      properties:
        encrypted:
          description: The original was.
          type: boolean
        name:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
      type: object
    BackupWorkRequest:
      properties:
        dryRun:
          description: Only check a restore.
          type: boolean
        id:
          description: Of the operation.
          type: string
        list:
          $ref: '#/components/schemas/ListBackupsRequest'
          description: Only one field of the choice "work" is set.
        restore:
          $ref: '#/components/schemas/RestoreBackupRequest'
          description: Only one field of the choice "work" is set.
        resumed:
          description: The operation was interrupted, so the new service may be its own.
          type: boolean
        run:
          $ref: '#/components/schemas/RunBackupRequest'
          description: Only one field of the choice "work" is set.
        show:
          $ref: '#/components/schemas/ShowBackupsRequest'
          description: Only one field of the choice "work" is set.
      type: object
    BackupWorkResponse:
      properties:
        backups:
          items:
            $ref: '#/components/schemas/BackupInfo'
          type: array
        message:
          description: What it has done.
          type: string
        notes:
          description: What a person should know about it.
          items:
            type: string
          type: array
        progress:
          description: Of the backup or drill under way.
          type: string
      type: object
    BandwidthWindow:
      description: BandwidthWindow is a time of each day with a limit of its own.
      properties:
        bandwidth:
          format: int64
          type: string
        from:
          description: '"HH:MM" in the sender''s time zone. If to is not after from, it ends on the next day.'
          type: string
        to:
          type: string
      type: object
    BeginEncryptedCopyRequest:
      properties:
        unlock:
          description: 'As in NewEncryption. Empty: those of the volume, or "cluster".'
          items:
            type: string
          type: array
        volume:
          type: string
      type: object
    BeginEncryptedCopyResponse:
      properties:
        copy:
          description: GROUP/VOLUME.
          type: string
        notes:
          description: The nodes that are not known to unlock it.
          items:
            type: string
          type: array
      type: object
    Bid:
      description: Bid says how fit the copy of a promotable resource on one node is to lead.
      properties:
        ballot:
          description: 'The ballot that it answers: its monitor began after that had opened. 0: none.'
          format: uint64
          type: string
        catchUpFailure:
          description: 'Why that has failed in this ballot; empty: it has not.'
          type: string
        catchesUp:
          description: Its agent can fetch what the copy lacks from another follower.
          type: boolean
        confirmedStep:
          description: 'Of the leader: the step of the cluster''s orders on who acknowledges that is in force. One of those nodes has all that was committed before. 0: none is.'
          format: uint64
          type: string
        delay:
          description: 'Of a follower: why it would not follow a new leader at once, such as a delayed replay. Empty: it would.'
          type: string
        empty:
          description: The node has no database yet.
          type: boolean
        followers:
          description: 'Of the leader: the copies that are connected to it.'
          items:
            $ref: '#/components/schemas/Follower'
          type: array
        generation:
          description: 'Rises with each promotion, as PostgreSQL''s timeline does; 0: the agent does not count.'
          format: uint64
          type: string
        hazard:
          description: 'Of the leader: which of the database''s settings a person should change. Of a follower: what it lacks beside data, so that only a failover may promote it. Empty: nothing.'
          type: string
        identity:
          description: 'The same in all copies of one database, as PostgreSQL''s system identifier is; 0: not told.'
          format: uint64
          type: string
        idle:
          description: It follows nobody and does not lead, so its position stands still.
          type: boolean
        position:
          description: How far its data reaches in that generation. A follower that receives data tells it only in a ballot.
          format: uint64
          type: string
        refusal:
          description: 'Why it cannot lead; empty: it can.'
          type: string
        replication:
          $ref: '#/components/schemas/Replication'
          description: What the database's own settings ask for. If it is set, positions count bytes.
        score:
          description: 'Decides between copies with the same data: the higher one leads.'
          format: int64
          type: string
        unprotected:
          description: 'Of the leader: why it may have acknowledged commits that those nodes lack; empty: it has not.'
          type: string
      type: object
    CacheInfo:
      properties:
        automatic:
          description: It came with its first snapshot, and goes with its last.
          type: boolean
        conditions:
          items:
            type: string
          type: array
        group:
          type: string
        limit:
          format: int64
          type: string
        name:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
        snapshots:
          type: integer
        used:
          format: int64
          type: string
      type: object
    CancelDrillRequest:
      properties:
        group:
          type: string
      type: object
    CancelDrillResponse:
      properties:
        drill:
          $ref: '#/components/schemas/SiteDrill'
      type: object
    CancelMigrationRequest:
      properties:
        group:
          type: string
      type: object
    CancelMigrationResponse:
      properties:
        node:
          description: 'The node on which the group is when the migration has ended; empty: none.'
          type: string
        tooLate:
          description: It has moved all the same.
          type: boolean
      type: object
    CancelOperationRequest:
      properties:
        group:
          description: The operation's group. An operator of only that group must name it.
          type: string
        id:
          format: uint64
          type: string
      type: object
    CancelOperationResponse:
      properties: {}
      type: object
    CancelRunRequest:
      properties:
        id:
          type: string
      type: object
    CancelServiceRunRequest:
      properties:
        id:
          type: string
      type: object
    CertifyRequest:
      properties:
        certificates:
          contentEncoding: base64
          description: The node's certificate and that of its authority, PEM.
          type: string
        node:
          type: string
      type: object
    CertifyResponse:
      properties: {}
      type: object
    Change:
      description: Change is one difference between two configurations.
      properties:
        kind:
          $ref: '#/components/schemas/ChangeKind'
        new:
          type: string
        old:
          type: string
        path:
          description: '"group web, resource web-ip, attributes.Address"'
          type: string
      type: object
    ChangeKind:
      enum:
        - CHANGE_KIND_UNSPECIFIED
        - CHANGE_KIND_ADDED
        - CHANGE_KIND_REMOVED
        - CHANGE_KIND_CHANGED
      type: string
    ChangeLockspaceRequest:
      properties:
        boot:
          description: With KIND_ANNOUNCE and KIND_LEAVE.
          type: string
        device:
          type: string
        kind:
          $ref: '#/components/schemas/ChangeLockspaceRequest.Kind'
        lockspace:
          type: string
        member:
          format: uint64
          type: string
        node:
          description: With KIND_ANNOUNCE.
          type: string
        nodeId:
          description: With KIND_UNHEARD and KIND_BREAK.
          type: integer
        round:
          description: With KIND_STOPPED.
          format: uint64
          type: string
        unheard:
          items:
            type: string
          type: array
      type: object
    ChangeLockspaceRequest.Kind:
      enum:
        - KIND_UNSPECIFIED
        - KIND_ANNOUNCE
        - KIND_ENTER
        - KIND_STOPPED
        - KIND_WITHDRAW
        - KIND_LEAVE
        - KIND_SHUT_OUT
        - KIND_UNHEARD
        - KIND_BREAK
        - KIND_REQUIRE_UNUSED
      type: string
    ChangeLockspaceResponse:
      properties: {}
      type: object
    ChangeMountedFSRequest:
      properties:
        kind:
          $ref: '#/components/schemas/ChangeMountedFSRequest.Kind'
        node:
          description: With KIND_MOUNT.
          type: string
        otherSession:
          format: uint64
          type: string
        session:
          format: uint64
          type: string
        volume:
          type: string
        why:
          type: string
      type: object
    ChangeMountedFSRequest.Kind:
      enum:
        - KIND_UNSPECIFIED
        - KIND_MOUNT
        - KIND_UNMOUNT
        - KIND_START
        - KIND_SERVE
        - KIND_WAIT
        - KIND_HAND_OVER
        - KIND_RESIGN
        - KIND_EXPEL
        - KIND_GIVE_UP
      type: string
    ChangeMountedFSResponse:
      properties:
        mounted:
          $ref: '#/components/schemas/MountedFS'
          description: The record after the change.
      type: object
    ChangeQuorumRequest:
      properties:
        add:
          items:
            $ref: '#/components/schemas/PointSpec'
          type: array
        force:
          description: 'Go on although nodes do not answer. Never: although one says that it can''t use the point.'
          type: boolean
        remove:
          items:
            type: string
          type: array
      type: object
    ChangeQuorumResponse:
      properties:
        baseRegister:
          description: What Watch is asked about.
          format: uint64
          type: string
        notAsked:
          description: Nodes that could not be asked, with force.
          items:
            type: string
          type: array
        points:
          description: All points, as they will be.
          items:
            $ref: '#/components/schemas/CoordinationPoint'
          type: array
        unchanged:
          description: It is so already; there is nothing to wait for.
          type: boolean
      type: object
    ChangeServiceRequest:
      description: ChangeServiceRequest changes only what it names. Its result is ServiceChanges.
      properties:
        acceptRecipe:
          description: As in ApplyServiceRequest.
          type: boolean
        addNodes:
          items:
            type: string
          type: array
        address:
          type: string
        copies:
          description: '0: each node with a disk of the service keeps one.'
          type: integer
        disks:
          description: Empty disks to add, as NODE:PATH.
          items:
            type: string
          type: array
        growLimit:
          type: string
        name:
          type: string
        parameters:
          additionalProperties:
            type: string
          description: An empty value stands for the default.
          type: object
        passedOn:
          description: The site that serves passes this on to the one that stands by. A size then only makes room.
          type: boolean
        removeNodes:
          items:
            type: string
          type: array
        removeSchedules:
          items:
            type: string
          type: array
        schedules:
          description: Each replaces the one of its name.
          items:
            $ref: '#/components/schemas/ServiceSchedule'
          type: array
        size:
          description: As in Service. "+10G" adds to the size.
          type: string
      type: object
    ChangeVolumeSetRequest:
      description: ChangeVolumeSetRequest makes a set when its first volume comes; without its last one it is gone.
      properties:
        add:
          items:
            type: string
          type: array
        remove:
          items:
            type: string
          type: array
        set:
          description: GROUP/SET
          type: string
      type: object
    ChangeVolumeSetResponse:
      properties:
        set:
          $ref: '#/components/schemas/VolumeSetInfo'
      type: object
    ChangedRange:
      properties:
        length:
          format: int64
          type: string
        offset:
          format: int64
          type: string
      type: object
    Check:
      description: Check asks a service as its clients do. It has one of http, tcp and sql.
      properties:
        expect:
          description: Text that the first 64 KiB of the answer must contain.
          type: string
        http:
          description: URL to get. The status must be below 400; redirects are not followed.
          type: string
        insecure:
          description: Accept any certificate of an https server.
          type: boolean
        query:
          description: 'Statement for sql. Unset: SELECT 1.'
          type: string
        sql:
          description: 'Database to ask with psql or mysql: postgresql://USER@HOST:PORT/NAME or mysql://USER@HOST:PORT/NAME. No password.'
          type: string
        tcp:
          description: HOST:PORT to connect to.
          type: string
        timeout:
          description: How long the answer may take. It gets at most half of the time that the monitor has left.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        user:
          description: 'Local user who runs the client for sql, and whose .pgpass or .my.cnf has the password. Unset: root.'
          type: string
      type: object
    CheckFSRequest:
      properties:
        discardLog:
          description: 'Of XFS: go on although the log can''t be replayed. The last changes are lost.'
          type: boolean
        fs:
          type: string
        repair:
          type: boolean
        resume:
          description: 'Of GFS2: go on after an interrupted repair.'
          type: boolean
      type: object
    CheckFSResponse:
      properties:
        output:
          contentEncoding: base64
          description: What xfs_repair or fsck.gfs2 has printed.
          type: string
      type: object
    CheckGuestRequest:
      properties:
        guest:
          $ref: '#/components/schemas/Resource'
      type: object
    CheckGuestResponse:
      properties:
        lacks:
          items:
            type: string
          type: array
      type: object
    CheckMountPointRequest:
      properties:
        path:
          type: string
      type: object
    CheckMountPointResponse:
      properties:
        problem:
          description: 'What is in the way; empty: nothing.'
          type: string
      type: object
    ClearAdminWaitRequest:
      properties:
        fault:
          description: It is taken for faulted, or for unable to offline, instead of being monitored again.
          type: boolean
        group:
          type: string
        node:
          description: 'Empty: everywhere.'
          type: string
        resource:
          description: 'Empty: all of the group.'
          type: string
      type: object
    ClearAdminWaitResponse:
      properties: {}
      type: object
    ClearDiskRequest:
      properties:
        force:
          type: boolean
        path:
          type: string
      type: object
    ClearDiskResponse:
      properties: {}
      type: object
    ClearGroupRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: everywhere.'
          type: string
      type: object
    ClearGroupResponse:
      properties: {}
      type: object
    ClearResourceRequest:
      properties:
        group:
          type: string
        node:
          type: string
        resource:
          type: string
      type: object
    ClearResourceResponse:
      properties: {}
      type: object
    ClearSignalRequest:
      properties:
        name:
          type: string
        node:
          description: 'Empty: on all nodes.'
          type: string
      type: object
    ClearSignalResponse:
      properties: {}
      type: object
    Cluster:
      description: Cluster holds what is true for all nodes.
      properties:
        console:
          $ref: '#/components/schemas/Console'
          description: The web console, which each node serves on the port of its API.
        engineDownLimit:
          description: A node whose engine is down for longer stops its groups.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        failFastAction:
          $ref: '#/components/schemas/FailFastAction'
          description: What happens to a node whose package demands a reset.
        fenceDevices:
          description: Power-fence devices by which nodes can be switched off.
          items:
            $ref: '#/components/schemas/FenceDevice'
          type: array
        groupGrants:
          description: What restricted administrators of groups may configure.
          items:
            $ref: '#/components/schemas/GroupGrant'
          type: array
        measureLoad:
          description: 'Each node measures how busy its processors are and how much of its memory is in use: the dimensions cpu and memory of its capacity.'
          type: boolean
        meterWeight:
          additionalProperties:
            type: integer
          description: 'Weight of each dimension of capacity for the failover policy BIGGEST_AVAILABLE. Unset: 1 each.'
          type: object
        migrationsPerNode:
          description: Live migrations that leave a node at once, and that arrive at one. Others wait for their turn.
          type: integer
        minimumResidence:
          description: A group that came to a node by failover or failback is not failed back before it has been there for so long.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        name:
          description: For people. Never changes.
          type: string
        notifiers:
          description: Where to send events.
          items:
            $ref: '#/components/schemas/Notifier'
          type: array
        pointSites:
          additionalProperties:
            type: string
          description: The zone of each coordination point, by its name. From protocol 4 on.
          type: object
        preferredFencing:
          $ref: '#/components/schemas/PreferredFencing'
          description: Which side of an even split should win.
        preferredFencingDelay:
          description: 'How long the other side waits before it asks the coordination points. Unset: peerinact/2.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        preferredSite:
          description: 'With PREFERRED_FENCING_SITE: the site that should win.'
          type: string
        resourceLimit:
          description: Most resources in the cluster.
          type: integer
        restrictGroupAdministrators:
          description: Administrators of single groups may configure only what group_grants allow. Without it they can run any program as root. New clusters have it; a document that leaves it out does not change it.
          type: boolean
        seedNodes:
          description: 'Groups start by themselves only once so many nodes have been seen together. Delays; never lowers the quorum. Unset: a majority.'
          type: integer
        timers:
          $ref: '#/components/schemas/Timers'
        triggerArguments:
          description: 'Which arguments trigger programs get: Holdfast''s, or those of Veritas Cluster Server. Unset: holdfast.'
          type: string
        triggerPath:
          description: 'Directory of the trigger programs on every node, one per trigger and named like it. Unset: /etc/holdfast/triggers.'
          type: string
        triggersEnabled:
          description: Triggers of nodes and of the cluster that are run.
          items:
            type: string
          type: array
        uuid:
          description: Made by cluster init; 32 hexadecimal digits. Never changes.
          type: string
      type: object
    ClusterFS:
      properties:
        mounts:
          description: One for each node of each CFSMount resource.
          items:
            $ref: '#/components/schemas/ClusterFSMount'
          type: array
        server:
          description: 'The node that serves it, or is about to; empty: nobody mounts it.'
          type: string
        trouble:
          description: 'Why programs wait; empty: they do not.'
          type: string
        type:
          description: '"gfs2", or empty for the served form. A GFS2 has no server. On a disk, its volume is the disk''s path.'
          type: string
        volume:
          description: GROUP/VOLUME.
          type: string
      type: object
    ClusterFSDetails:
      description: ClusterFSDetails is what holdfast fs show prints. Only a node that mounts the file system knows more than its mounts.
      properties:
        fileSystem:
          $ref: '#/components/schemas/ClusterFS'
        files:
          format: uint64
          type: string
        free:
          format: uint64
          type: string
        locks:
          description: The awaited ones first.
          items:
            $ref: '#/components/schemas/FSLock'
          type: array
        moreLocks:
          description: How many locks are left out.
          format: uint64
          type: string
        size:
          description: Bytes.
          format: uint64
          type: string
        unknown:
          description: 'Why size and locks are not known; empty: they are.'
          type: string
      type: object
    ClusterFSMount:
      properties:
        group:
          type: string
        message:
          type: string
        mountPoint:
          description: A mount keeps the place and the options with which it was made.
          type: string
        mounted:
          type: boolean
        nextMountPoint:
          description: The configured place, if that is another one by now.
          type: string
        node:
          type: string
        options:
          type: string
        resource:
          type: string
        session:
          description: '0: the node has none.'
          format: uint64
          type: string
        state:
          description: The resource's state, such as "online", or "away"; and its message.
          type: string
      type: object
    ClusterMember:
      properties:
        addresses:
          description: host:port of its links, in their order; disks are served one port above.
          items:
            type: string
          type: array
        node:
          type: string
      type: object
    ClusterView:
      description: ClusterView is VCS's membership generation.
      properties:
        cluster:
          description: 32 hexadecimal digits.
          type: string
        epoch:
          format: uint64
          type: string
        fileSystems:
          description: GROUP/VOLUME of each cluster file system in the configuration, mounted or not; sorted.
          items:
            type: string
          type: array
        lease:
          description: 'This node may act: its guard holds a lease.'
          type: boolean
        members:
          description: Sorted by name, this node included if it is a member.
          items:
            $ref: '#/components/schemas/ClusterMember'
          type: array
        node:
          description: This node.
          type: string
        protocol:
          description: Version of the protocol that all nodes speak.
          type: integer
        records:
          description: Another number after each write of a record.
          format: uint64
          type: string
        stopping:
          description: 'This node''s lease is over, and what runs here is being stopped: others may have it already.'
          type: boolean
        zones:
          additionalProperties:
            type: string
          description: The zone of each node that has one, member or not.
          type: object
      type: object
    CollectLoadRequest:
      properties:
        group:
          type: string
        stop:
          description: End the record, and forget it.
          type: boolean
        volumes:
          items:
            type: string
          type: array
      type: object
    CollectLoadResponse:
      properties: {}
      type: object
    CommandResult:
      description: CommandResult is what a command has printed, and how it has ended.
      properties:
        exitStatus:
          description: 'As in docs/reference/codes.md. -1: a signal has ended it.'
          type: integer
        output:
          description: The end of its standard output and error.
          type: string
        running:
          type: boolean
      type: object
    Condition:
      description: Condition is something about the cluster or a node that people should know.
      properties:
        acknowledged:
          $ref: '#/components/schemas/Acknowledgement'
        advice:
          type: string
        arguments:
          additionalProperties:
            $ref: '#/components/schemas/Argument'
          type: object
        brief:
          description: 'The two parts of message: what is so, and what to do. The second may be empty.'
          type: string
        cause:
          description: 'The id of the condition that it follows from; empty: it is a cause itself.'
          type: string
        code:
          description: Stable; docs/reference/conditions.md lists them.
          type: string
        group:
          type: string
        health:
          $ref: '#/components/schemas/Health'
          description: What it makes of the cluster.
        id:
          description: 'Its code and its object, the same for as long as it lasts: "node-failed/n1".'
          type: string
        inVerdict:
          description: The verdict and its notes tell it, so a screen that shows those may leave it out.
          type: boolean
        message:
          type: string
        node:
          type: string
        resource:
          type: string
        severity:
          $ref: '#/components/schemas/Severity'
      type: object
    ConfigHistoryRequest:
      properties:
        revision:
          description: 'Only this one, with the values of its changes. 0: all, without values.'
          format: uint64
          type: string
      type: object
    ConfigHistoryResponse:
      properties:
        configRevision:
          format: uint64
          type: string
        note:
          description: 'Why no changes are recorded now; empty: they are.'
          type: string
        oldestRevision:
          description: The oldest revision that Rollback and Export take.
          format: uint64
          type: string
        source:
          $ref: '#/components/schemas/Source'
        versions:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/ConfigVersion'
          type: array
      type: object
    ConfigVersion:
      description: ConfigVersion is how a revision came about.
      properties:
        changes:
          description: Secrets are hidden.
          items:
            $ref: '#/components/schemas/Change'
          type: array
        from:
          type: string
        procedure:
          type: string
        revision:
          format: uint64
          type: string
        timeMs:
          description: Unix milliseconds.
          format: int64
          type: string
        who:
          description: 'As in audit events. Empty: no call of the API has made it.'
          type: string
      type: object
    Configuration:
      description: Configuration is everything that administrators define, at one revision.
      properties:
        cluster:
          $ref: '#/components/schemas/Cluster'
        groups:
          items:
            $ref: '#/components/schemas/Group'
          type: array
        nodes:
          items:
            $ref: '#/components/schemas/Node'
          type: array
        revision:
          description: Changes with every committed change of the configuration. An apply that names an older one is refused.
          format: uint64
          type: string
        types:
          items:
            $ref: '#/components/schemas/ResourceType'
          type: array
      type: object
    ConfirmDownRequest:
      properties:
        node:
          type: string
      type: object
    ConfirmDownResponse:
      properties: {}
      type: object
    Console:
      description: Console holds the settings of the web console.
      properties:
        disabled:
          description: Nodes serve no console, and close connections without a client certificate.
          type: boolean
        openid:
          $ref: '#/components/schemas/OpenId'
          description: Provider of sign-ins by OpenID Connect.
        requireReason:
          description: Each change from the console needs a reason. The event of the change records it.
          type: boolean
        sessionLength:
          description: 'Time from a sign-in to the end of its session. Unset: 12h.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    ContentResponse:
      properties:
        size:
          description: 'Of FillVolume and WriteSeed: the bytes that the content takes.'
          format: int64
          type: string
      type: object
    CoordinationPoint:
      description: CoordinationPoint is a place that breaks ties. All points together are one voter.
      properties:
        arbiter:
          $ref: '#/components/schemas/ArbiterPoint'
          description: Only one field of the choice "kind" is set.
        lockDisk:
          $ref: '#/components/schemas/LockDiskPoint'
          description: Only one field of the choice "kind" is set.
        name:
          type: string
      type: object
    CopyFacts:
      description: CopyFacts are what the monitor of a resource has found of the copies of volumes.
      properties:
        diskGroups:
          description: Set if nothing but the state of these disk groups impairs the resource.
          items:
            type: string
          type: array
        soleVolumes:
          description: The shared volumes whose only complete copy is on this node's own disks, as GROUP/VOLUME.
          items:
            type: string
          type: array
      type: object
    CreateCacheRequest:
      properties:
        group:
          type: string
        limit:
          description: 'Bytes up to which it grows by itself. 0: as far as its disks have room.'
          format: int64
          type: string
        name:
          type: string
        rules:
          $ref: '#/components/schemas/VolumeRules'
        size:
          description: Bytes.
          format: int64
          type: string
      type: object
    CreateCacheResponse:
      properties: {}
      type: object
    CreateCheckpointRequest:
      properties:
        checkpoint:
          type: string
        group:
          type: string
        replica:
          type: string
      type: object
    CreateCheckpointResponse:
      properties:
        checkpoint:
          $ref: '#/components/schemas/ReplicaCheckpoint'
      type: object
    CreateDiskGroupRequest:
      properties:
        disks:
          description: Paths of prepared devices, or of devices that init is to prepare; NAME=PATH names the disk.
          items:
            type: string
          type: array
        init:
          description: Prepare devices that are not.
          type: boolean
        level:
          description: '0: level 2, or 1 if a node knows no other.'
          type: integer
        name:
          type: string
        shared:
          description: For the cluster of this machine. Disks of other nodes are named NODE:PATH.
          type: boolean
      type: object
    CreateDiskGroupResponse:
      properties:
        group:
          $ref: '#/components/schemas/DiskGroupInfo'
      type: object
    CreateFSRequest:
      description: CreateFSRequest makes a volume, a file system on it, and a group that mounts it. Its result is a ClusterFS.
      properties:
        adopt:
          description: Take the file system that the volume has.
          type: boolean
        journals:
          description: 'Of a new GFS2. 0: one for each node.'
          type: integer
        mirrors:
          type: integer
        mountPoint:
          type: string
        nodes:
          description: 'Empty: all.'
          items:
            type: string
          type: array
        options:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
        type:
          description: '"served" or "gfs2". Empty: served.'
          type: string
        unlock:
          description: 'The ways to unlock a new volume, as in NewEncryption. Empty: it is not encrypted.'
          items:
            type: string
          type: array
        volume:
          description: GROUP/VOLUME, or for GFS2 the path of a disk.
          type: string
      type: object
    CreateGuestRequest:
      description: CreateGuestRequest makes a guest whose disk is a snapshot of a template. Its result is a CreatedGuest.
      properties:
        guest:
          $ref: '#/components/schemas/NewGuest'
        linked:
          description: Store only what the guest writes.
          type: boolean
        seed:
          $ref: '#/components/schemas/GuestSeed'
        template:
          description: A volume of a shared disk group.
          type: string
      type: object
    CreateGuestStateRequest:
      properties:
        disk:
          description: The guest's first volume. The state volume has its name with ".nvram".
          type: string
        mirrors:
          description: '0: as many as the disk has.'
          type: integer
        tpm:
          contentEncoding: base64
          type: string
        variables:
          contentEncoding: base64
          description: 'The content of files to take in: UEFI variables, and swtpm''s tpm2-00.permall.'
          type: string
      type: object
    CreateReplicaRequest:
      properties:
        dryRun:
          type: boolean
        group:
          type: string
        log:
          description: 'An unused volume that becomes the log, and loses its content. Empty: REPLICA.srl is created.'
          type: string
        logRules:
          $ref: '#/components/schemas/VolumeRules'
          description: 'Unset: as many mirrors as the volumes have.'
        logSize:
          description: 'Bytes. 0: a tenth of the volumes, from 64 MiB to 16 GiB.'
          format: int64
          type: string
        replica:
          description: 'Empty: the name of the first volume, or of the volume set.'
          type: string
        secondaries:
          items:
            $ref: '#/components/schemas/NewSecondary'
          type: array
        volumeSet:
          type: string
        volumes:
          description: Names in the group, or a volume set.
          items:
            type: string
          type: array
      type: object
    CreateReplicaResponse:
      properties:
        actions:
          description: What was done, or would be.
          items:
            type: string
          type: array
        notes:
          items:
            type: string
          type: array
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
          description: Unset after a dry run.
      type: object
    CreateServiceRequest:
      properties:
        address:
          description: With its prefix length.
          type: string
        agreed:
          description: The questions of the plan, word for word. The run begins only if none is missing.
          items:
            type: string
          type: array
        copies:
          description: With a size and without disks, the space comes from the pool. This is as in TakeFromPoolRequest.
          type: integer
        dir:
          description: 'Where its data are mounted or kept. Empty: /srv/NAME.'
          type: string
        disks:
          description: NODE:PATH.
          items:
            type: string
          type: array
        dryRun:
          type: boolean
        erase:
          description: Those of the disks that may have data.
          items:
            type: string
          type: array
        from:
          description: 'PATH on the first node, or NODE:PATH: data to copy in.'
          type: string
        name:
          type: string
        noFirewall:
          description: Neither open nor check its ports.
          type: boolean
        nodes:
          description: 'Those that may run it, beside the nodes of the disks. Without both: all nodes, or those that the pool chooses.'
          items:
            type: string
          type: array
        original:
          $ref: '#/components/schemas/ServiceOriginal'
          description: Only prepare the nodes and an empty mirror, for a service of another site.
        parameters:
          additionalProperties:
            type: string
          type: object
        recipe:
          type: string
        recipeText:
          contentEncoding: base64
          description: A recipe in YAML, in place of one that the node has.
          type: string
        size:
          description: 'Of the mirror, such as "100G". Empty: three quarters of what the disks hold.'
          type: string
        unlock:
          description: 'The ways to unlock its mirror, as in NewEncryption. Empty: it is not encrypted.'
          items:
            type: string
          type: array
      type: object
    CreateSnapshotsRequest:
      properties:
        cache:
          description: 'Empty: the one that the source uses, else one of the group''s, else a new one.'
          type: string
        comment:
          type: string
        force:
          description: Break off a mirror although the source keeps only one copy.
          type: boolean
        group:
          type: string
        kind:
          description: 'As in SnapshotInfo. Empty: "space-optimised".'
          type: string
        label:
          description: 'Snapshots are named SOURCE.LABEL. Empty: the time.'
          type: string
        names:
          additionalProperties:
            type: string
          description: Other names, by source.
          type: object
        noFreeze:
          description: Run no hooks, and freeze no file system.
          type: boolean
        plex:
          description: 'The mirror to break off. Unset: the complete one with the highest number.'
          type: integer
        readOnly:
          type: boolean
        rules:
          $ref: '#/components/schemas/VolumeRules'
          description: 'Of full-sized snapshots. Unset: as many mirrors as the source has.'
        sources:
          $ref: '#/components/schemas/SnapshotSources'
      type: object
    CreateSnapshotsResponse:
      properties:
        snapshots:
          items:
            $ref: '#/components/schemas/SnapshotInfo'
          type: array
      type: object
    CreateVolumeRequest:
      properties:
        comment:
          type: string
        dryRun:
          description: Only say what would be made.
          type: boolean
        encryption:
          $ref: '#/components/schemas/NewEncryption'
          description: 'Unset: it is not encrypted. An older release ignores this, so look for the encryption in a dry run first.'
        group:
          type: string
        name:
          type: string
        noChecksums:
          type: boolean
        noZero:
          description: Do not wait for disks that zero slowly. The new space may then show what they held before.
          type: boolean
        readPolicy:
          type: string
        rules:
          $ref: '#/components/schemas/VolumeRules'
        scrubEvery:
          description: 'Time between scrubs. Unset: 30 days. 0: no schedule.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        size:
          description: 'Bytes; 0: the largest.'
          format: int64
          type: string
        tags:
          additionalProperties:
            type: string
          type: object
      type: object
    CreateVolumeResponse:
      properties:
        notes:
          description: The nodes that are not known to unlock it.
          items:
            type: string
          type: array
        recoveryKey:
          description: If it was asked for. Nothing shows it again.
          type: string
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    CreatedGuest:
      properties:
        documents:
          $ref: '#/components/schemas/Configuration'
          description: Its group.
        report:
          $ref: '#/components/schemas/GuestReport'
      type: object
    Credential:
      description: Credential is a certificate or a key.
      properties:
        advice:
          description: How a person replaces it.
          type: string
        automatic:
          description: The cluster renews it.
          type: boolean
        endsMs:
          description: 'Unix milliseconds. 0: never.'
          format: int64
          type: string
        kind:
          description: authority, node, console, user, heartbeat, arbiter or site.
          type: string
        name:
          type: string
      type: object
    Curve:
      description: Curve is one series.
      properties:
        labels:
          additionalProperties:
            type: string
          type: object
        values:
          description: 'The mean of each step; of a counter, per second. NaN: no sample.'
          items:
            type: number
          type: array
      type: object
    DaemonLogRequest:
      properties: {}
      type: object
    DaemonLogResponse:
      properties:
        text:
          description: As in ResourceLogResponse.
          type: string
      type: object
    DataFormats:
      description: DataFormats are what a drill has found of a resource's data and programs, such as "PostgreSQL 17".
      properties:
        found:
          description: 'That of the data. Empty: this node does not see them.'
          type: string
        runsOlder:
          description: They also run the data of lower versions. Each format then is a product, a blank, and MAJOR.MINOR.
          type: boolean
        supported:
          description: 'Those that the programs of this node can run. Empty: not known.'
          items:
            type: string
          type: array
      type: object
    Decision:
      description: Decision is one step that the planner took, and why.
      properties:
        action:
          description: '"online web on n2".'
          type: string
        epoch:
          format: uint64
          type: string
        group:
          type: string
        inputs:
          description: 'What it was made from beyond that: the policy and what it compared. Each a clause.'
          items:
            type: string
          type: array
        node:
          description: Node that it is about.
          type: string
        number:
          format: uint64
          type: string
        reasons:
          description: Each a full sentence, the deciding one first.
          items:
            type: string
          type: array
        rejections:
          description: 'Why not there: one line per node that was considered and not taken.'
          items:
            $ref: '#/components/schemas/Rejection'
          type: array
        timeMs:
          format: int64
          type: string
        wouldChange:
          description: 'What else would have been decided if …: each a full sentence with the command or the event that makes the difference.'
          items:
            type: string
          type: array
      type: object
    DeleteCheckpointRequest:
      properties:
        checkpoint:
          type: string
        group:
          type: string
        replica:
          type: string
      type: object
    DeleteCheckpointResponse:
      properties: {}
      type: object
    DeleteFSRequest:
      description: DeleteFSRequest removes an unmounted file system with its resources.
      properties:
        fs:
          type: string
        keepVolume:
          type: boolean
      type: object
    DeleteReplicaRequest:
      properties:
        abandon:
          description: 'With force: although the log can''t be applied, so that the volumes lack writes.'
          type: boolean
        force:
          description: 'Only this site''s part: also on a Secondary, or while other sites do not answer.'
          type: boolean
        group:
          type: string
        replica:
          type: string
      type: object
    DeleteReplicaResponse:
      properties:
        notes:
          items:
            type: string
          type: array
      type: object
    DeleteScheduleRequest:
      properties:
        group:
          type: string
        name:
          type: string
      type: object
    DeleteScheduleResponse:
      properties: {}
      type: object
    DeleteServiceRequest:
      properties:
        agreed:
          description: As in CreateServiceRequest.
          items:
            type: string
          type: array
        dryRun:
          type: boolean
        erase:
          description: Destroy its data too.
          type: boolean
        name:
          type: string
      type: object
    DeleteSnapshotsRequest:
      properties:
        force:
          description: Although they are in use, or a restore that can't go on needs them.
          type: boolean
        group:
          type: string
        snapshots:
          items:
            type: string
          type: array
      type: object
    DeleteSnapshotsResponse:
      properties: {}
      type: object
    DeleteUserRequest:
      properties:
        name:
          type: string
      type: object
    DeleteUserResponse:
      properties: {}
      type: object
    DeleteVolumeRequest:
      properties:
        force:
          description: Although it is in use.
          type: boolean
        purge:
          description: Discard its space at once.
          type: boolean
        volume:
          type: string
      type: object
    DeleteVolumeResponse:
      properties:
        kept:
          $ref: '#/components/schemas/DeletedVolumeInfo'
          description: 'Unset: it can''t be brought back.'
      type: object
    DeletedVolumeInfo:
      properties:
        by:
          type: string
        deleted:
          format: date-time
          type: string
        group:
          type: string
        id:
          type: string
        name:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
        until:
          description: It ends sooner if its space is needed.
          format: date-time
          type: string
      type: object
    DependencyInfo:
      description: DependencyInfo is a dependency of a parent on a child.
      properties:
        broken:
          description: 'Why it is not kept now; empty: it is, or the parent is offline.'
          type: string
        dependency:
          $ref: '#/components/schemas/GroupDependency'
          description: With the defaults filled in.
        parent:
          type: string
        text:
          description: 'In words: "needs db online on the same node, firm".'
          type: string
      type: object
    DeportDiskGroupRequest:
      properties:
        force:
          description: Although volumes are in use.
          type: boolean
        name:
          type: string
        newName:
          type: string
        toHost:
          description: Only this host, by its identity, imports it by itself.
          type: string
      type: object
    DeportDiskGroupResponse:
      properties: {}
      type: object
    DestroyClusterRequest:
      properties:
        name:
          description: The cluster's name, as a confirmation.
          type: string
      type: object
    DestroyClusterResponse:
      properties: {}
      type: object
    DestroyDiskGroupRequest:
      properties:
        force:
          description: Although it has volumes.
          type: boolean
        name:
          type: string
      type: object
    DestroyDiskGroupResponse:
      properties: {}
      type: object
    DetachVolumeRequest:
      properties:
        force:
          type: boolean
        here:
          description: What was attached on this node alone.
          type: boolean
        volume:
          type: string
      type: object
    DetachVolumeResponse:
      properties: {}
      type: object
    DiffRequest:
      properties:
        documents:
          $ref: '#/components/schemas/Configuration'
        prune:
          type: boolean
      type: object
    DiffResponse:
      properties:
        changes:
          items:
            $ref: '#/components/schemas/Change'
          type: array
        configRevision:
          format: uint64
          type: string
        notes:
          items:
            $ref: '#/components/schemas/Fault'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    DiffSnapshotsRequest:
      properties:
        from:
          description: A snapshot.
          type: string
        group:
          type: string
        offset:
          description: Byte to begin at.
          format: int64
          type: string
        to:
          description: 'Another snapshot of the same source. Empty: the source.'
          type: string
      type: object
    DiffSnapshotsResponse:
      properties:
        next:
          description: 'Offset to ask for next. 0: these are the last.'
          format: int64
          type: string
        ranges:
          description: In order.
          items:
            $ref: '#/components/schemas/ChangedRange'
          type: array
        size:
          description: Bytes of `to`.
          format: int64
          type: string
      type: object
    DisableGroupRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: everywhere.'
          type: string
        reason:
          type: string
      type: object
    DisableGroupResponse:
      properties: {}
      type: object
    DiskGroupChange:
      properties:
        action:
          type: string
        actor:
          type: string
        generation:
          format: uint64
          type: string
        saved:
          description: 'This machine has saved the configuration: an import can restore it.'
          type: boolean
        time:
          format: date-time
          type: string
      type: object
    DiskGroupHistoryRequest:
      properties:
        name:
          description: Name or identity.
          type: string
      type: object
    DiskGroupHistoryResponse:
      properties:
        changes:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/DiskGroupChange'
          type: array
      type: object
    DiskGroupInfo:
      properties:
        conditions:
          description: Why it is not imported, or not whole.
          items:
            type: string
          type: array
        destroyed:
          description: It was destroyed, and some disks still say so.
          type: boolean
        disks:
          type: integer
        disksMissing:
          type: integer
        evacuateFailing:
          description: Data leaves failing disks without a command.
          type: boolean
        free:
          format: int64
          type: string
        generation:
          format: uint64
          type: string
        id:
          type: string
        imported:
          description: Imported here.
          type: boolean
        importedBy:
          description: The machine that has it, if another.
          type: string
        level:
          description: 'What a release must know to import it: 2 has snapshots and relayout.'
          type: integer
        missingDisks:
          additionalProperties:
            type: string
          description: The disks that an imported group misses, each with its node if it belongs to one.
          type: object
        name:
          type: string
        noAutoimport:
          type: boolean
        otherCluster:
          description: It is shared by a cluster that is not this node's, as on a SAN that both use.
          type: boolean
        outage:
          description: 'Why users of its block devices get errors, or have got some in the last minute; empty: they do not.'
          type: string
        shared:
          description: 'The cluster has it: any node can take it over.'
          type: boolean
        siteConsistent:
          description: The copies at a site leave service together, and return together.
          type: boolean
        size:
          format: int64
          type: string
        unwritableDisks:
          description: The disks on which the last test write has failed.
          items:
            type: string
          type: array
        volumes:
          type: integer
      type: object
    DiskGroupRecord:
      description: 'DiskGroupRecord is a small disk that the cluster keeps: what was written at its addresses.'
      properties:
        group:
          description: Identity of the disk group, 32 hexadecimal digits.
          type: string
        pages:
          additionalProperties:
            contentEncoding: base64
            type: string
          description: By address, bytes from the beginning.
          type: object
        version:
          description: Raised by each write.
          format: uint64
          type: string
      type: object
    DiskInfo:
      description: DiskInfo is a device, or a disk of a group whose device is missing.
      properties:
        blockSize:
          type: integer
        domains:
          description: Sorted, "host=n1".
          items:
            type: string
          type: array
        failing:
          type: boolean
        fault:
          description: What is wrong with it.
          type: string
        free:
          format: int64
          type: string
        group:
          type: string
        grown:
          description: Bytes by which the device has grown, and that its group does not have yet.
          format: int64
          type: string
        id:
          description: '32 hexadecimal digits. Empty: not prepared.'
          type: string
        importedBy:
          description: Of the machine that has its group imported, if that is another one.
          type: string
        name:
          description: Name in its group.
          type: string
        path:
          description: 'Empty: missing.'
          type: string
        reserve:
          type: boolean
        shared:
          description: Other nodes of the cluster can use it.
          type: boolean
        size:
          description: Bytes.
          format: int64
          type: string
        spare:
          type: boolean
        state:
          $ref: '#/components/schemas/DiskState'
        tier:
          description: '"fast" or "slow". Empty: not known, which counts as slow.'
          type: string
      type: object
    DiskMap:
      description: DiskMap is what a disk's public region is used for, in order, without gaps.
      properties:
        disk:
          type: string
        uses:
          items:
            $ref: '#/components/schemas/DiskUse'
          type: array
      type: object
    DiskState:
      enum:
        - DISK_STATE_UNSPECIFIED
        - DISK_STATE_FREE
        - DISK_STATE_ONLINE
        - DISK_STATE_FOREIGN
        - DISK_STATE_MISSING
        - DISK_STATE_ERROR
        - DISK_STATE_CLONE
        - DISK_STATE_REMOVED
      type: string
    DiskUse:
      properties:
        kind:
          description: '"data", "checksums", "map"'
          type: string
        length:
          format: int64
          type: string
        offset:
          format: int64
          type: string
        plex:
          type: integer
        volume:
          description: 'Empty: free.'
          type: string
      type: object
    DissociateSnapshotsRequest:
      properties:
        group:
          type: string
        snapshots:
          items:
            type: string
          type: array
      type: object
    DissociateSnapshotsResponse:
      properties: {}
      type: object
    DrillCheck:
      description: DrillCheck is one thing that was looked at.
      properties:
        check:
          description: '"placement", "probed", or the action that was run: "drill", "mountpoint.vfd".'
          type: string
        hindersMigration:
          description: What was found stands in the way of a live migration, and not of a start.
          type: boolean
        message:
          description: What was found.
          type: string
        resource:
          description: 'Empty: the group as a whole.'
          type: string
        result:
          $ref: '#/components/schemas/DrillResult'
        type:
          type: string
      type: object
    DrillGroupRequest:
      properties:
        group:
          type: string
        node:
          type: string
        timeout:
          description: 'How long the checks may take together. Unset: 1m.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    DrillGroupResponse:
      properties:
        checks:
          items:
            $ref: '#/components/schemas/DrillCheck'
          type: array
        group:
          type: string
        node:
          type: string
        source:
          $ref: '#/components/schemas/Source'
        verdict:
          description: One sentence.
          type: string
        would:
          description: It would come online there, as far as can be told.
          type: boolean
      type: object
    DrillResult:
      description: DrillResult of a check.
      enum:
        - DRILL_RESULT_UNSPECIFIED
        - DRILL_RESULT_PASSED
        - DRILL_RESULT_FAILED
        - DRILL_RESULT_NONE
        - DRILL_RESULT_UNKNOWN
      type: string
    DrillSiteRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: a node that is ready for the group.'
          type: string
      type: object
    DrillSiteResponse:
      properties:
        drill:
          $ref: '#/components/schemas/SiteDrill'
      type: object
    DrillStep:
      description: DrillStep is a resource, or a step of the drill itself.
      properties:
        checks:
          description: How many of the resource's checks it has passed.
          type: integer
        leftOut:
          description: It is a stub because of its inSiteDrill.
          type: boolean
        message:
          description: Why it has failed, or what it has waited for.
          type: string
        name:
          type: string
        result:
          description: '"ok", "failed", "warning", "not set", "not reached", or "stub" for a resource that acts outside of the drill.'
          type: string
        tookMs:
          format: int64
          type: string
        type:
          description: Of a resource.
          type: string
      type: object
    DrilledReplica:
      description: DrilledReplica is the data that a drill has run on.
      properties:
        lastWriteMs:
          description: 'The newest write that the site had received, by the Primary''s clock. 0: there was none.'
          format: int64
          type: string
        link:
          description: 'How the link to the Primary stood: "synchronous", "12 MiB behind" or "not connected".'
          type: string
        name:
          description: DISKGROUP/REPLICA.
          type: string
        position:
          description: The snapshots have at least the replica's log up to this byte.
          format: int64
          type: string
      type: object
    EnableGroupRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: everywhere.'
          type: string
      type: object
    EnableGroupResponse:
      properties: {}
      type: object
    EnableName:
      properties:
        enabled:
          type: boolean
        group:
          type: string
        node:
          type: string
      type: object
    EquipRequest:
      properties:
        disks:
          description: To erase and share, as NODE:PATH.
          items:
            type: string
          type: array
        dryRun:
          type: boolean
        group:
          $ref: '#/components/schemas/Group'
          description: The main group as it will be.
      type: object
    EquipResponse:
      properties:
        cards:
          additionalProperties:
            type: string
          description: Each node's network card for the address.
          type: object
        disks:
          additionalProperties:
            format: int64
            type: string
          description: Bytes of the disks that the service does not have yet.
          type: object
        notes:
          description: What it warns of, erases or stops, one sentence each.
          items:
            type: string
          type: array
      type: object
    ErrorDetail:
      description: ErrorDetail goes with every refused call.
      properties:
        code:
          description: 'Stable: "HF2002"; listed in docs/reference/codes.md.'
          type: string
        faults:
          description: 'Of a refused configuration: all that is wrong with it.'
          items:
            $ref: '#/components/schemas/Fault'
          type: array
        nextStep:
          description: What to do about it, one sentence; may be empty.
          type: string
      type: object
    EvacuateNodeRequest:
      properties:
        node:
          type: string
      type: object
    EvacuateNodeResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    EvacuateRequest:
      properties:
        dryRun:
          type: boolean
        from:
          description: 'Names of disks, or domains such as "host=n1". Empty, with volumes and to: all disks but those.'
          items:
            type: string
          type: array
        group:
          type: string
        remove:
          description: The disks leave the group when they are empty.
          type: boolean
        to:
          description: 'Only to these disks or domains. Empty: wherever each volume''s rules allow.'
          items:
            type: string
          type: array
        volumes:
          description: 'Only these volumes, by their names in the group. Empty: all, and the disks are reserved.'
          items:
            type: string
          type: array
      type: object
    EvacuateResponse:
      properties:
        moves:
          items:
            $ref: '#/components/schemas/PlexMove'
          type: array
        notes:
          description: Warnings of copies that end up in one zone.
          items:
            type: string
          type: array
      type: object
    Event:
      description: Event is something that happened. Numbers have no gaps; the replicated state keeps the last 1,000, and each node far more on its own disk.
      properties:
        caller:
          description: 'Of audit events: who has called which procedure, and on what. The object of a file system''s event is its volume.'
          type: string
        code:
          description: 'Stable, for programs: "node.evicted", "group.online", "resource.faulted" …'
          type: string
        decided:
          $ref: '#/components/schemas/Decision'
          description: The decision itself, in what nodes keep on their disks.
        decision:
          description: The decision that it belongs to, 0 if none.
          format: uint64
          type: string
        epoch:
          format: uint64
          type: string
        group:
          type: string
        message:
          type: string
        node:
          type: string
        notifier:
          description: The notifier that it is about. It is not told by that one.
          type: string
        number:
          format: uint64
          type: string
        object:
          type: string
        procedure:
          type: string
        resource:
          type: string
        severity:
          $ref: '#/components/schemas/Severity'
        timeMs:
          description: By the clock of the node that reported it, Unix milliseconds.
          format: int64
          type: string
      type: object
    EventGap:
      description: 'EventGap is a run of events that a node does not have: it was away for longer than the cluster remembers, its own log was damaged or is full, or they were dropped there for their age.'
      properties:
        first:
          format: uint64
          type: string
        last:
          format: uint64
          type: string
      type: object
    Evidence:
      description: Evidence is one thing that a promise rests on.
      properties:
        code:
          type: string
        findings:
          description: The same as codes, for promises about sites.
          items:
            $ref: '#/components/schemas/SiteFinding'
          type: array
        message:
          description: What must be so.
          type: string
        node:
          description: The node that it is about, if any.
          type: string
        state:
          $ref: '#/components/schemas/Assurance'
        why:
          description: What speaks against it, or is missing.
          type: string
      type: object
    ExamineFSRequest:
      properties:
        type:
          type: string
        volume:
          description: As in CreateFSRequest.
          type: string
      type: object
    ExplainEventRequest:
      properties:
        number:
          format: uint64
          type: string
      type: object
    ExplainEventResponse:
      properties:
        after:
          description: What came of the decision; oldest first.
          items:
            $ref: '#/components/schemas/Event'
          type: array
        before:
          description: What was known when it was decided, as far as it is kept; oldest first.
          items:
            $ref: '#/components/schemas/Event'
          type: array
        decision:
          $ref: '#/components/schemas/Decision'
          description: 'The decision that it belongs to, or that it led to; unset: none is kept.'
        event:
          $ref: '#/components/schemas/Event'
        ledTo:
          description: The decision followed the event, instead of causing it.
          type: boolean
        source:
          $ref: '#/components/schemas/Source'
        summary:
          description: Who or what it came from; one sentence.
          type: string
        wouldChange:
          description: What would have changed it.
          items:
            type: string
          type: array
      type: object
    ExplainGroupRequest:
      properties:
        group:
          type: string
      type: object
    ExplainGroupResponse:
      properties:
        decisions:
          description: Recorded decisions about it, newest first.
          items:
            $ref: '#/components/schemas/Decision'
          type: array
        group:
          type: string
        holds:
          description: What holds it, on single nodes too.
          items:
            $ref: '#/components/schemas/Hold'
          type: array
        notThere:
          description: Why not on the other nodes.
          items:
            $ref: '#/components/schemas/Rejection'
          type: array
        reasons:
          description: Why it runs there, or why it does not run; full sentences, the deciding one first.
          items:
            type: string
          type: array
        source:
          $ref: '#/components/schemas/Source'
        summary:
          description: '"web runs on n2."'
          type: string
        whatIf:
          description: '"If n2 fails: web goes to n3."'
          items:
            type: string
          type: array
      type: object
    ExplainNodeRequest:
      properties:
        node:
          type: string
      type: object
    ExplainNodeResponse:
      properties:
        couldNotTake:
          description: Groups of whose system list it is, and that it could not take.
          items:
            $ref: '#/components/schemas/GroupReason'
          type: array
        couldTake:
          description: Groups that it could take now.
          items:
            $ref: '#/components/schemas/GroupReason'
          type: array
        events:
          description: About it, newest first.
          items:
            $ref: '#/components/schemas/Event'
          type: array
        holds:
          items:
            $ref: '#/components/schemas/Hold'
          type: array
        load:
          items:
            $ref: '#/components/schemas/LoadInfo'
          type: array
        node:
          type: string
        reasons:
          items:
            type: string
          type: array
        runs:
          items:
            $ref: '#/components/schemas/GroupReason'
          type: array
        source:
          $ref: '#/components/schemas/Source'
        summary:
          type: string
        whatIf:
          description: 'If it failed: one sentence per group that runs there, then one on the cluster.'
          items:
            type: string
          type: array
      type: object
    ExplainResourceRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: all nodes that may run it.'
          type: string
        resource:
          type: string
      type: object
    ExplainResourceResponse:
      properties:
        decisions:
          items:
            $ref: '#/components/schemas/Decision'
          type: array
        events:
          description: About it, newest first.
          items:
            $ref: '#/components/schemas/Event'
          type: array
        group:
          type: string
        nodes:
          items:
            $ref: '#/components/schemas/ExplainedResource'
          type: array
        resource:
          type: string
        source:
          $ref: '#/components/schemas/Source'
        summary:
          type: string
      type: object
    ExplainedResource:
      description: ExplainedResource is a resource on one node.
      properties:
        chain:
          description: What it waits for, nearest first; each waits for the next one.
          items:
            type: string
          type: array
        holds:
          items:
            $ref: '#/components/schemas/Hold'
          type: array
        node:
          type: string
        reasons:
          description: Why it is in this state; full sentences, the deciding one first.
          items:
            type: string
          type: array
        status:
          $ref: '#/components/schemas/ResourceStatus'
        want:
          $ref: '#/components/schemas/Want'
      type: object
    ExportInfo:
      properties:
        address:
          type: string
        clients:
          type: integer
        kind:
          description: '"nbd", "nbd+tls", "kernel-nbd", "fuse+loop", "ublk".'
          type: string
        readOnly:
          type: boolean
      type: object
    ExportRequest:
      properties:
        hideSecrets:
          description: Hide secrets from an administrator, too.
          type: boolean
        revision:
          description: 'An earlier one, which the history still has. 0: the present one.'
          format: uint64
          type: string
      type: object
    ExportResponse:
      properties:
        configuration:
          $ref: '#/components/schemas/Configuration'
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ExportVolumeRequest:
      properties:
        address:
          description: host:port
          type: string
        certificate:
          description: Paths of PEM files on this machine. Clients have a certificate of client_ca.
          type: string
        clientCa:
          type: string
        key:
          type: string
        readOnly:
          type: boolean
        volume:
          type: string
      type: object
    ExportVolumeResponse:
      properties:
        export:
          $ref: '#/components/schemas/ExportInfo'
      type: object
    ExternalStateChange:
      description: ExternalStateChange is what follows when somebody outside starts or stops resources on purpose.
      enum:
        - EXTERNAL_STATE_CHANGE_UNSPECIFIED
        - EXTERNAL_STATE_CHANGE_NONE
        - EXTERNAL_STATE_CHANGE_ONLINE_GROUP
        - EXTERNAL_STATE_CHANGE_OFFLINE_GROUP
        - EXTERNAL_STATE_CHANGE_BOTH
      type: string
    FSLock:
      properties:
        exclusive:
          type: boolean
        first:
          format: uint64
          type: string
        flock:
          type: boolean
        inode:
          format: uint64
          type: string
        last:
          description: '2^63-1: to the end.'
          format: uint64
          type: string
        node:
          type: string
        path:
          description: 'From the top of the file system; empty: not known.'
          type: string
        pid:
          type: integer
        waitsFor:
          $ref: '#/components/schemas/FSLock'
          description: 'Set: the lock is awaited, and this one is in its way.'
      type: object
    FSQuotas:
      description: FSQuotas is what holdfast fs quota prints.
      properties:
        quotas:
          items:
            $ref: '#/components/schemas/FSQuotas.Quota'
          type: array
      type: object
    FSQuotas.Quota:
      properties:
        bytes:
          format: uint64
          type: string
        files:
          format: uint64
          type: string
        id:
          type: integer
        kind:
          description: '"user", "group" or "directory".'
          type: string
        maxBytes:
          description: '0: no limit.'
          format: uint64
          type: string
        maxFiles:
          format: uint64
          type: string
        name:
          description: As this node knows it. A directory that is not known has its project's number.
          type: string
      type: object
    FSSession:
      description: FSSession is one node's mount. It holds tokens and locks until the node confirms its end, or is proven stopped.
      properties:
        ending:
          description: 'Why it has to end; empty: it does not.'
          type: string
        failed:
          description: Its server has met an I/O error. It serves again only if no other can.
          type: boolean
        id:
          format: uint64
          type: string
        node:
          type: string
      type: object
    FailFastAction:
      description: FailFastAction is what the reset of a node means that a package, or a service of one, demands (fail-fast).
      enum:
        - FAIL_FAST_ACTION_UNSPECIFIED
        - FAIL_FAST_ACTION_RESET
        - FAIL_FAST_ACTION_STOP
      type: string
    FailOverPolicy:
      description: FailOverPolicy ranks the nodes that may take a group.
      enum:
        - FAIL_OVER_POLICY_UNSPECIFIED
        - FAIL_OVER_POLICY_PRIORITY
        - FAIL_OVER_POLICY_ROUND_ROBIN
        - FAIL_OVER_POLICY_LOAD
        - FAIL_OVER_POLICY_BIGGEST_AVAILABLE
        - FAIL_OVER_POLICY_SITE_PREFERRED
      type: string
    Failback:
      description: Failback says whether a group returns to its first node automatically.
      enum:
        - FAILBACK_UNSPECIFIED
        - FAILBACK_MANUAL
        - FAILBACK_AUTOMATIC
      type: string
    FailedResource:
      description: FailedResource is a resource that needs somebody's eyes.
      properties:
        group:
          type: string
        node:
          type: string
        resource:
          type: string
        status:
          $ref: '#/components/schemas/ResourceStatus'
        type:
          type: string
      type: object
    Fault:
      description: Fault is one thing that is wrong with a configuration.
      properties:
        fix:
          description: What to write instead; may be empty.
          type: string
        note:
          description: 'Not a fault: it can be applied, but look at it.'
          type: boolean
        path:
          description: '"group web, resource web-ip, attributes.Address"'
          type: string
        problem:
          type: string
      type: object
    FenceDevice:
      description: FenceDevice is a way to switch nodes off, driven by a program of the fence-agents standard.
      properties:
        action:
          description: Agent's action. "reboot" is confirmed by the agent's word alone.
          type: string
        agent:
          description: 'Program: a name that is looked for in /usr/sbin and in Holdfast''s own directory, or an absolute path.'
          type: string
        name:
          description: The name that fence levels use.
          type: string
        parameters:
          additionalProperties:
            type: string
          description: 'Parameters for the agent, in its own names. Secrets belong into a file: "passwd_script", or "passwd_file" whose first line is passed as passwd.'
          type: object
        plugs:
          additionalProperties:
            type: string
          description: What the device calls each node that it can switch off, by node name; passed as plug (port for older agents).
          type: object
        timeout:
          description: A run that takes longer has failed.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        tries:
          description: Tries in all before the level has failed.
          type: integer
      type: object
    FenceHistoryRequest:
      properties:
        node:
          description: 'Only of this node. Empty: all.'
          type: string
      type: object
    FenceHistoryResponse:
      properties:
        operations:
          items:
            $ref: '#/components/schemas/FenceOperation'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    FenceLevel:
      description: FenceLevel is a set of devices all of which must succeed, both power supplies of a machine for example.
      properties:
        devices:
          description: Names of fence devices.
          items:
            type: string
          type: array
      type: object
    FenceNodeInfo:
      description: FenceNodeInfo is how a node can be switched off.
      properties:
        levels:
          items:
            $ref: '#/components/schemas/FenceLevel'
          type: array
        node:
          type: string
        requiredBy:
          description: Groups that may run on it and require power or storage, sorted.
          items:
            type: string
          type: array
        waiting:
          description: Groups that wait for the proof that it is off.
          items:
            type: string
          type: array
      type: object
    FenceOperation:
      description: FenceOperation is one attempt to switch a lost node off. The log keeps the last 256.
      properties:
        by:
          description: 'Node that runs the agents; of a confirmation: who gave it.'
          type: string
        byRaftId:
          format: uint64
          type: string
        endedMs:
          format: int64
          type: string
        level:
          description: Fence level that succeeded, from 1.
          type: integer
        message:
          description: What the agents said.
          type: string
        node:
          type: string
        number:
          format: uint64
          type: string
        raftId:
          description: Incarnation that it is about.
          format: uint64
          type: string
        result:
          $ref: '#/components/schemas/FenceResult'
        startedMs:
          format: int64
          type: string
      type: object
    FenceResult:
      description: FenceResult is how a fence operation stands.
      enum:
        - FENCE_RESULT_UNSPECIFIED
        - FENCE_RESULT_RUNNING
        - FENCE_RESULT_OFF
        - FENCE_RESULT_FAILED
        - FENCE_RESULT_LIED
        - FENCE_RESULT_CONFIRMED
        - FENCE_RESULT_STORAGE
      type: string
    FenceTest:
      description: FenceTest is what a node found out about one device of another.
      properties:
        agent:
          type: string
        device:
          type: string
        fault:
          description: 'Empty: all is well.'
          type: string
        level:
          type: integer
        power:
          description: '"on", "off" or "unknown".'
          type: string
        proves:
          description: 'What it proves when it has done its work: "power", "storage", or "nothing" by itself. Empty: not known.'
          type: string
      type: object
    FileSpace:
      description: FileSpace is the room in a mounted file system.
      properties:
        bytesPerHour:
          description: 'How fast they were used up lately. 0: they were not, or that is not known yet.'
          format: int64
          type: string
        freeBytes:
          format: int64
          type: string
        freeInodes:
          format: int64
          type: string
        inodes:
          description: '0: it has no limit.'
          format: int64
          type: string
        inodesPerHour:
          format: int64
          type: string
        path:
          type: string
        sizeBytes:
          description: Both are without what is reserved for root.
          format: int64
          type: string
      type: object
    FileSystemInfo:
      properties:
        mountPoint:
          description: 'Empty: not mounted.'
          type: string
        node:
          description: 'Empty: the machine is in no cluster.'
          type: string
        size:
          description: Bytes of the volume that it covers.
          format: int64
          type: string
        type:
          description: 'As blkid names it: "ext4", "xfs", "btrfs".'
          type: string
      type: object
    FillVolumeRequest:
      properties:
        dryRun:
          description: Only check that its server answers.
          type: boolean
        fs:
          type: string
      type: object
    FinishEncryptedCopyRequest:
      properties:
        snapshot:
          description: Name of the snapshot whose data the caller has written to the copy, and flushed. It must be the only one.
          type: string
        volume:
          type: string
      type: object
    FinishEncryptedCopyResponse:
      properties:
        former:
          description: The new name of the former volume, which is read-only.
          type: string
      type: object
    FirewallRule:
      description: FirewallRule is a rich rule of firewalld.
      properties:
        permanent:
          description: It belongs to the permanent configuration; else to the running one.
          type: boolean
        purpose:
          description: What it lets in, for people.
          type: string
        text:
          type: string
        zone:
          type: string
      type: object
    FitFileSystemRequest:
      properties:
        check:
          description: Only check that it can be done.
          type: boolean
        size:
          description: Bytes.
          format: int64
          type: string
        volume:
          type: string
      type: object
    FitFileSystemResponse:
      properties:
        fileSystem:
          $ref: '#/components/schemas/FileSystemInfo'
      type: object
    FlushGroupRequest:
      properties:
        force:
          description: Also while a resource is being cleaned, can't be taken offline, or waits for an administrator.
          type: boolean
        group:
          type: string
        node:
          description: 'Empty: everywhere.'
          type: string
      type: object
    FlushGroupResponse:
      properties: {}
      type: object
    FollowEventsRequest:
      properties:
        filter:
          $ref: '#/components/schemas/ListEventsRequest'
      type: object
    FollowEventsResponse:
      properties:
        events:
          items:
            $ref: '#/components/schemas/Event'
          type: array
        gaps:
          description: Which of the events up to the last of this message this node does not have.
          items:
            $ref: '#/components/schemas/EventGap'
          type: array
        missed:
          description: Events between the last message and this one were dropped from the log before they could be sent.
          format: uint64
          type: string
      type: object
    Follower:
      description: Follower is a copy as its leader sees it.
      properties:
        applied:
          description: How far it has applied that. Unlike the position, this never goes back by a restart.
          format: uint64
          type: string
        delay:
          description: 'In a Leadership: the delay of the follower''s own bid.'
          type: string
        node:
          type: string
        position:
          description: 'How far it has stored the data. 0: not known.'
          format: uint64
          type: string
        state:
          $ref: '#/components/schemas/Follower.State'
      type: object
    Follower.State:
      enum:
        - STATE_UNSPECIFIED
        - STATE_CURRENT
        - STATE_BEHIND
        - STATE_STALLED
      type: string
    Footprint:
      properties:
        goroutines:
          format: int64
          type: string
        heapBytes:
          description: What the last garbage collection has found in use.
          format: int64
          type: string
        openFiles:
          format: int64
          type: string
        residentBytes:
          format: int64
          type: string
        threads:
          format: int64
          type: string
      type: object
    ForecastGroupRequest:
      properties:
        group:
          type: string
      type: object
    ForecastGroupResponse:
      properties:
        group:
          type: string
        nodes:
          description: Best first; those that can't take it last.
          items:
            $ref: '#/components/schemas/RankedNode'
          type: array
        policy:
          description: The rule by which nodes are ranked, in words.
          type: string
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ForgetFSClientsRequest:
      properties:
        fs:
          type: string
      type: object
    FormatFSRequest:
      properties:
        dryRun:
          description: Only check that this node has the program.
          type: boolean
        journals:
          type: integer
        type:
          type: string
        volume:
          description: As in CreateFSRequest.
          type: string
      type: object
    FreezeFileSystemsRequest:
      properties:
        claim:
          description: Freeze nothing. Refuse if writes could wait in memory, and keep file systems from being mounted.
          type: boolean
        group:
          type: string
        id:
          contentEncoding: base64
          description: Thaw repeats it.
          type: string
        volumes:
          items:
            type: string
          type: array
      type: object
    FreezeFileSystemsResponse:
      properties:
        unreplayed:
          description: Volumes with an XFS, whose log has to be replayed before a snapshot of it mounts read-only.
          items:
            type: string
          type: array
      type: object
    FreezeGroupRequest:
      properties:
        group:
          type: string
        length:
          description: 'With temporary. Unset: until it is unfrozen.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        reason:
          type: string
        temporary:
          description: 'No part of the configuration: it ends with the cluster, or by itself after length.'
          type: boolean
      type: object
    FreezeGroupResponse:
      properties: {}
      type: object
    FreezeName:
      description: FreezeName names a group or a node.
      properties:
        frozen:
          type: boolean
        group:
          type: string
        node:
          type: string
      type: object
    FreezeNodeRequest:
      properties:
        evacuate:
          description: Move its groups to other nodes first.
          type: boolean
        length:
          description: 'With temporary. Unset: until it is unfrozen.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        node:
          type: string
        reason:
          type: string
        temporary:
          description: 'No part of the configuration: it ends with the cluster, or by itself after length.'
          type: boolean
      type: object
    FreezeNodeResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
          description: With evacuate.
      type: object
    GetBackupProgressRequest:
      properties:
        id:
          description: Of the operation.
          type: string
      type: object
    GetBackupProgressResponse:
      properties:
        text:
          type: string
      type: object
    GetCommandRequest:
      properties:
        id:
          type: string
      type: object
    GetCommandResponse:
      properties:
        result:
          $ref: '#/components/schemas/CommandResult'
      type: object
    GetFootprintRequest:
      properties: {}
      type: object
    GetOperationRequest:
      properties:
        id:
          format: uint64
          type: string
      type: object
    GetOperationResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
        progress:
          description: 'How far it is: "web-ip online, web-server coming online on n2 (1 of 2)".'
          type: string
        source:
          $ref: '#/components/schemas/Source'
      type: object
    GetRunRequest:
      properties:
        id:
          type: string
      type: object
    GetServiceRunRequest:
      properties:
        id:
          type: string
      type: object
    GlobalGroup:
      description: GlobalGroup is a group with a cluster list.
      properties:
        holder:
          description: 'The site that has its ticket. Empty: none.'
          type: string
        name:
          type: string
        replicas:
          description: Those whose role goes with its ticket. Each is DISKGROUP, for that one's only replica, or DISKGROUP/REPLICA.
          items:
            type: string
          type: array
        sites:
          description: In the order of its cluster list.
          items:
            $ref: '#/components/schemas/GroupAtSite'
          type: array
        term:
          description: Rises whenever a site gets the ticket.
          format: uint64
          type: string
      type: object
    GlobalSite:
      description: GlobalSite is this cluster, or one that it has joined.
      properties:
        addresses:
          items:
            type: string
          type: array
        changedMs:
          description: When that has last changed, Unix milliseconds.
          format: int64
          type: string
        connected:
          description: Heartbeats pass in both directions.
          type: boolean
        fault:
          description: Why it is not connected, if that is known.
          type: string
        fingerprint:
          description: Of its public key.
          type: string
        local:
          type: boolean
        name:
          type: string
        role:
          $ref: '#/components/schemas/Role'
          description: 'The highest role that its callers have here. Unset: administrator.'
        version:
          description: Of the program on its leader.
          type: string
      type: object
    Group:
      description: 'Group is a set of resources that run together: on one node at a time, on all (parallel), or on one per zone.'
      properties:
        autoClearInterval:
          description: 'Delay between a fault and its automatic clearing. 0s: at once.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        autoClearLimit:
          description: 'Faults are cleared by themselves, so many times; 0: never.'
          type: integer
        autoFailOver:
          description: '0: stays down after a fault or the loss of its node; 1: moves; 2: moves only within its zone, or site without zones.'
          type: integer
        autoRestart:
          description: 'After a persistent resource is back and there was no target: 0 stays down, 1 starts again, 2 also when an administrator had not cleared it.'
          type: integer
        autoStart:
          description: Whether it starts automatically.
          type: boolean
        autoStartIfPartial:
          description: The rest is brought up when it is found partly online.
          type: boolean
        autoStartList:
          description: 'Nodes to start it on by itself, in order; empty: it waits for an administrator.'
          items:
            type: string
          type: array
        autoStartPolicy:
          $ref: '#/components/schemas/AutoStartPolicy'
        clusterFailOverPolicy:
          description: With connected, a group that has failed on all its nodes here moves to the first cluster of cluster_list that is ready. With auto, another cluster also takes it over when this one is lost, if that loses no flushed write.
          type: string
        clusterList:
          description: The clusters that have this group, this one included. It then runs only in the one that has its ticket.
          items:
            type: string
          type: array
        dependsOn:
          description: Groups that it depends on.
          items:
            $ref: '#/components/schemas/GroupDependency'
          type: array
        disabledNodes:
          description: Nodes on which it may not run until an administrator enables it there. Also set by package rules at run time.
          items:
            type: string
          type: array
        dragPriority:
          description: 'Higher numbers may displace lower ones: drag groups that they depend on along and take the capacity of others. 0: it displaces only a parent that gives way to it.'
          type: integer
        evacuate:
          description: Moves when its node is stopped or frozen with evacuation.
          type: boolean
        externalStateChange:
          $ref: '#/components/schemas/ExternalStateChange'
        failOverPolicy:
          $ref: '#/components/schemas/FailOverPolicy'
        failback:
          $ref: '#/components/schemas/Failback'
        faultPropagation:
          description: A fault of a resource takes its parents down and may fault the group.
          type: boolean
        frozen:
          description: No automatic action and no operation, until it is unfrozen, also over restarts. A temporary freeze is no part of the configuration.
          type: boolean
        frozenReason:
          description: Why it is frozen and by whom, for people.
          type: string
        hybrid:
          description: 'With system_zones: one instance in each zone (VCS''s hybrid group).'
          type: boolean
        load:
          additionalProperties:
            format: int64
            type: string
          description: What it needs of Node.capacity, by dimension. Up to 3 decimals.
          type: object
        loadThousandths:
          additionalProperties:
            type: integer
          description: 'What load has after the decimal point, by the same dimensions: 500 of 1.5. YAML has both in load.'
          type: object
        manageFaults:
          $ref: '#/components/schemas/ManageFaults'
        manualOps:
          description: Administrators may bring it online, offline and switch it.
          type: boolean
        name:
          description: Unique among groups and packages.
          type: string
        onlineAtUnfreeze:
          description: Brought online when it is unfrozen and is down.
          type: boolean
        onlineClearParent:
          description: A faulted parent group is cleared when this child comes online.
          type: boolean
        onlineRetryInterval:
          description: 'A fault within this time of the last attempt moves the group at once. 0s: never.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        onlineRetryLimit:
          description: Attempts on the same node after a fault before it moves.
          type: integer
        owner:
          description: Who owns it, for people and mail.
          type: string
        package:
          $ref: '#/components/schemas/Package'
          description: Behaves by the rules of a Serviceguard package, from which it was made.
        parallel:
          description: Runs on all nodes of its system list at once.
          type: boolean
        preOfflineTimeout:
          description: As pre_online_timeout, of preoffline.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        preOnlineTimeout:
          description: 'How long preonline is waited for (of the next two: preoffline, preswitch); then it goes on without (preswitch: not at all).'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        preOnlineVeto:
          description: The group starts on a node only if preonline ends there with status 0 within pre_online_timeout.
          type: boolean
        preSwitchTimeout:
          description: As pre_online_timeout, of preswitch.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        prefersNodeOf:
          description: When it starts or fails over, it takes the node of this group if it can.
          type: string
        prerequisites:
          additionalProperties:
            format: int64
            type: string
          description: What it needs of Node.limits, by name.
          type: object
        priority:
          description: For preferred fencing by group priority.
          type: integer
        resources:
          items:
            $ref: '#/components/schemas/Resource'
          type: array
        service:
          $ref: '#/components/schemas/ServiceOrigin'
          description: Set by holdfast service create. It changes nothing in how the group runs.
        siteDrillAt:
          description: The time of day, such as 02:30, at which this cluster drills the group while another one has its ticket.
          type: string
        startsAfter:
          description: Groups that start first and stop last, if that happens at the same time. It also runs without them.
          items:
            type: string
          type: array
        successorHaltTimeout:
          description: 'Dependents are given so long to stop before this group is stopped under them. Unset: without limit.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        sysDownPolicy:
          $ref: '#/components/schemas/SysDownPolicy'
        systemList:
          description: Nodes that may run it, most wanted first.
          items:
            type: string
          type: array
        systemZones:
          additionalProperties:
            type: integer
          description: Zone of each node. Failover first looks within the zone.
          type: object
        takeover:
          $ref: '#/components/schemas/Takeover'
          description: 'Unset: storage if a resource writes data that other nodes can reach (sharedData of its type) and another node may take the group over, else time.'
        triggerArguments:
          description: 'Which arguments its trigger programs get: Holdfast''s, or those of Veritas Cluster Server. Unset: the cluster''s.'
          type: string
        triggerPath:
          description: 'Directory of its trigger programs. Unset: the cluster''s.'
          type: string
        triggersEnabled:
          description: Triggers that are run, see docs/reference/triggers.md.
          items:
            type: string
          type: array
      type: object
    GroupAtSite:
      description: GroupAtSite is what is known of a global group at one site.
      properties:
        active:
          description: Something of the group runs there, or is ordered to.
          type: boolean
        current:
          description: 'False while the site does not answer: the rest is then its last word.'
          type: boolean
        displaces:
          description: Groups that run there, and would give way to it. They go offline if no other node can take them.
          items:
            type: string
          type: array
        failedDrill:
          description: 'Why the site''s last drill of the group has failed. Empty: it has passed, or there was none.'
          type: string
        mayVeto:
          description: Its preonline may veto a start there. No prediction and no drill runs that program.
          type: boolean
        noTakeover:
          description: Why it would not, although the policy is auto.
          type: string
        nodes:
          description: The nodes on which it is online.
          items:
            type: string
          type: array
        promise:
          $ref: '#/components/schemas/Promise'
          description: That the site can take the group over. Unset at the site that has the ticket.
        provisional:
          description: The site may serve it without the ticket, until a person elects a site.
          type: boolean
        remnant:
          description: 'It is active there, but serves nothing: the ticket is gone, and its processes and addresses have been ended.'
          type: boolean
        site:
          type: string
        takesOver:
          description: The site would take the group over by itself if the ticket's site were lost now.
          type: boolean
        unready:
          description: 'Why a move to this site would be refused. Empty: it would not, or the site has the ticket.'
          type: string
      type: object
    GroupDependenciesRequest:
      properties:
        group:
          description: 'Empty: all.'
          type: string
      type: object
    GroupDependenciesResponse:
      properties:
        dependencies:
          items:
            $ref: '#/components/schemas/DependencyInfo'
          type: array
        groups:
          description: All groups that take part, and how they are.
          items:
            $ref: '#/components/schemas/GroupInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    GroupDependency:
      description: GroupDependency makes a group (the parent) depend on another one (the child).
      properties:
        category:
          $ref: '#/components/schemas/GroupDependency.Category'
          description: Whether the child must be online or offline.
        group:
          description: The child.
          type: string
        location:
          $ref: '#/components/schemas/GroupDependency.Location'
          description: Where the child must be, relative to the parent.
        rigidity:
          $ref: '#/components/schemas/GroupDependency.Rigidity'
          description: 'What a fault of the child does to the parent. Only of online dependencies; unset: firm.'
      type: object
    GroupDependency.Category:
      description: Category of a dependency.
      enum:
        - CATEGORY_UNSPECIFIED
        - ONLINE
        - OFFLINE
      type: string
    GroupDependency.Location:
      description: Location that counts.
      enum:
        - LOCATION_UNSPECIFIED
        - LOCAL
        - GLOBAL
        - REMOTE
        - SITE
      type: string
    GroupDependency.Rigidity:
      description: Rigidity says what a fault of the child does to the parent.
      enum:
        - RIGIDITY_UNSPECIFIED
        - SOFT
        - FIRM
        - HARD
      type: string
    GroupGrant:
      description: GroupGrant lets the administrators of groups add and change resources.
      properties:
        groups:
          description: 'Groups that it applies to. Empty: all.'
          items:
            type: string
          type: array
        programs:
          description: Programs that may run, by absolute path. A path that ends with / allows all programs below it.
          items:
            type: string
          type: array
        types:
          description: Types whose resources may have any attributes. Their agents run as root.
          items:
            type: string
          type: array
        users:
          description: System users that programs may run as.
          items:
            type: string
          type: array
      type: object
    GroupInfo:
      description: GroupInfo is a group everywhere.
      properties:
        activeOn:
          description: Nodes on which an instance is online, starting, partial or stopping.
          items:
            type: string
          type: array
        brief:
          description: The nearest cause in few words, for a line of a list; message has all.
          type: string
        frozen:
          type: boolean
        heldOffline:
          description: 'An administrator took it offline: nothing starts it by itself.'
          type: boolean
        holds:
          description: What holds it, on single nodes too.
          items:
            $ref: '#/components/schemas/Hold'
          type: array
        instances:
          items:
            $ref: '#/components/schemas/InstanceInfo'
          type: array
        kind:
          $ref: '#/components/schemas/GroupKind'
        lastOnline:
          type: string
        leadership:
          $ref: '#/components/schemas/Leadership'
          description: Of a leader group while a copy leads.
        message:
          description: For people; why it is not online, if it should be.
          type: string
        name:
          type: string
        node:
          description: 'Node that has it, empty: none.'
          type: string
        nodes:
          items:
            $ref: '#/components/schemas/GroupOnNodeInfo'
          type: array
        operation:
          description: 'Running operation on it, 0: none.'
          format: uint64
          type: string
        packageState:
          $ref: '#/components/schemas/PackageState'
        runsVolumes:
          description: It runs the volume daemons for other groups.
          type: boolean
        service:
          description: 'The service that it is a part of. Empty: no recipe has made it.'
          type: string
        state:
          $ref: '#/components/schemas/GroupState'
      type: object
    GroupKind:
      description: GroupKind says on how many nodes a group runs.
      enum:
        - GROUP_KIND_UNSPECIFIED
        - GROUP_KIND_FAILOVER
        - GROUP_KIND_PARALLEL
        - GROUP_KIND_HYBRID
      type: string
    GroupName:
      properties:
        group:
          type: string
      type: object
    GroupOnNodeEntry:
      properties:
        group:
          type: string
        status:
          $ref: '#/components/schemas/GroupOnNodeInfo'
      type: object
    GroupOnNodeInfo:
      description: GroupOnNodeInfo is a group on one node.
      properties:
        confidence:
          description: 'Least confidence of its online resources that is told, in percent; 0: none is.'
          type: integer
        detached:
          description: 'Of all that the group has there: it goes on without the cluster.'
          type: boolean
        faulted:
          type: boolean
        holds:
          description: What holds it there.
          items:
            $ref: '#/components/schemas/Hold'
          type: array
        message:
          description: What it waits for or what is wrong there, for people; may be empty.
          type: string
        node:
          type: string
        online:
          type: integer
        packageState:
          $ref: '#/components/schemas/PackageState'
        probed:
          type: boolean
        state:
          $ref: '#/components/schemas/GroupState'
        total:
          description: Of how many resources that are brought online.
          type: integer
        want:
          $ref: '#/components/schemas/Want'
        zone:
          description: Of a group with zones.
          type: integer
      type: object
    GroupOnNodeName:
      properties:
        bandwidth:
          description: 'Of migrate: as in MigrateGroupRequest.'
          format: uint64
          type: string
        group:
          type: string
        node:
          type: string
        propagate:
          description: 'Of online, offline and switch: with the groups that it depends on, or that depend on it.'
          type: boolean
      type: object
    GroupReason:
      description: GroupReason is a sentence about a group.
      properties:
        group:
          type: string
        reason:
          type: string
      type: object
    GroupState:
      description: GroupState of a group, on one node or over all.
      enum:
        - GROUP_STATE_UNSPECIFIED
        - GROUP_STATE_UNKNOWN
        - GROUP_STATE_OFFLINE
        - GROUP_STATE_ONLINE
        - GROUP_STATE_PARTIAL
        - GROUP_STATE_STARTING
        - GROUP_STATE_STOPPING
        - GROUP_STATE_FAULTED
      type: string
    GrowFSRequest:
      description: GrowFSRequest grows a mounted file system and its volume.
      properties:
        fs:
          type: string
        relative:
          description: The size is added to the present one.
          type: boolean
        size:
          description: Bytes.
          format: int64
          type: string
      type: object
    GuestDiskReport:
      properties:
        passes:
          description: Bytes that each pass has copied.
          items:
            format: int64
            type: string
          type: array
        size:
          description: Bytes.
          format: int64
          type: string
        source:
          type: string
        volume:
          type: string
      type: object
    GuestReport:
      description: GuestReport is the outcome of an import, or of making a guest from a template.
      properties:
        changes:
          description: What was changed in the copy so that it boots.
          items:
            type: string
          type: array
        cutOver:
          description: From the stop of the source until the copy could boot.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        disks:
          items:
            $ref: '#/components/schemas/GuestDiskReport'
          type: array
        file:
          description: The file with the configuration of its group.
          type: string
        guest:
          type: string
        nextStep:
          type: string
        state:
          description: '"copied": the source is still in charge. "ready": the group can be applied. "applied": the cluster has it.'
          type: string
        warnings:
          description: What a person has to check.
          items:
            type: string
          type: array
      type: object
    GuestSeed:
      description: GuestSeed is what cloud-init reads.
      properties:
        networkConfig:
          contentEncoding: base64
          type: string
        sshKeys:
          contentEncoding: base64
          type: string
        userData:
          contentEncoding: base64
          type: string
      type: object
    GuestUsage:
      properties:
        busy:
          description: Processors of the node.
          type: number
        group:
          type: string
        memoryUsed:
          description: Bytes that its processes have in the node's memory.
          format: uint64
          type: string
        resource:
          type: string
      type: object
    Health:
      description: Health of a cluster in one word.
      enum:
        - HEALTH_UNSPECIFIED
        - HEALTH_HEALTHY
        - HEALTH_DEGRADED
        - HEALTH_FAILED
      type: string
    HeatRange:
      properties:
        heat:
          description: Accesses per second lately.
          type: number
        length:
          format: int64
          type: string
        offset:
          description: Bytes.
          format: int64
          type: string
        tier:
          description: '"fast", "slow" or "mixed".'
          type: string
      type: object
    Hold:
      description: Hold is what keeps a group, a resource or a node from running, or from being looked after as usual.
      properties:
        by:
          description: 'Who did it; empty: it came about by itself, or is not known any more.'
          type: string
        group:
          type: string
        kind:
          $ref: '#/components/schemas/HoldKind'
        lift:
          description: 'The command that ends it; empty: there is none.'
          type: string
        node:
          description: 'Where it holds; empty: everywhere.'
          type: string
        reason:
          description: Why, for people; may be empty.
          type: string
        resource:
          type: string
        sinceMs:
          description: 'Unix milliseconds; 0: not known any more.'
          format: int64
          type: string
        untilMs:
          description: 'When it ends by itself, Unix milliseconds; 0: it does not.'
          format: int64
          type: string
      type: object
    HoldKind:
      description: HoldKind is a way to be held.
      enum:
        - HOLD_KIND_UNSPECIFIED
        - HOLD_KIND_FROZEN
        - HOLD_KIND_HELD_OFFLINE
        - HOLD_KIND_DISABLED
        - HOLD_KIND_AUTO_DISABLED
        - HOLD_KIND_SWITCHING_OFF
        - HOLD_KIND_MAINTENANCE
        - HOLD_KIND_ADMIN_WAIT
        - HOLD_KIND_DETACHED
        - HOLD_KIND_FAULTED
        - HOLD_KIND_UNABLE_TO_OFFLINE
        - HOLD_KIND_WAITS_FOR_NODE
        - HOLD_KIND_RESOURCE_OFFLINE
        - HOLD_KIND_FLUSHED
        - HOLD_KIND_STOPPED
        - HOLD_KIND_EVICTED
      type: string
    IdentifyDiskRequest:
      properties:
        path:
          type: string
      type: object
    IdentifyDiskResponse:
      properties:
        disk:
          $ref: '#/components/schemas/DiskInfo'
      type: object
    ImportDiskGroupRequest:
      properties:
        adopt:
          description: 'Take devices that are copies of the group''s disks for these: the originals are gone for good.'
          type: boolean
        clearLock:
          description: The caller knows that the host whose lock is on the disks does not use them.
          type: boolean
        force:
          description: 'With fewer disks than a majority needs: what only the others know is given up, and begins a lineage of its own.'
          type: boolean
        group:
          description: Name or identity.
          type: string
        newName:
          description: Another name from now on.
          type: string
        noStart:
          description: Leave the volumes stopped.
          type: boolean
        paths:
          description: Files and NBD servers with disks of the group that this machine does not know yet.
          items:
            type: string
          type: array
        restore:
          description: 'Generation of a configuration that this machine has saved, to take in place of the one on the disks. 0: none.'
          format: uint64
          type: string
        shared:
          description: For the cluster of this machine; a group that it has is always imported so.
          type: boolean
        side:
          description: 'Side to take where the group was used in two places: identity of a disk of that side.'
          type: string
        temporary:
          description: Not again by itself when this machine starts.
          type: boolean
      type: object
    ImportDiskGroupResponse:
      properties:
        group:
          $ref: '#/components/schemas/DiskGroupInfo'
      type: object
    InitDiskRequest:
      properties:
        createSize:
          description: 'Make files of this many bytes. 0: the paths must exist.'
          format: int64
          type: string
        force:
          description: Overwrite what is on them.
          type: boolean
        paths:
          items:
            type: string
          type: array
      type: object
    InitDiskResponse:
      properties:
        disks:
          items:
            $ref: '#/components/schemas/DiskInfo'
          type: array
      type: object
    InstanceInfo:
      description: 'InstanceInfo is one instance of a group: of a failover group the only one, of a parallel one that of a node, of a hybrid one that of a zone.'
      properties:
        brief:
          description: The nearest cause in few words, for a line of a list; message has all.
          type: string
        cause:
          description: Why it came to where it is, or left where it was; may be empty.
          type: string
        failedOver:
          description: It came there by itself after a fault.
          type: boolean
        heldOffline:
          type: boolean
        instance:
          description: Empty, the node's name, or the zone's number.
          type: string
        lastOnline:
          type: string
        message:
          description: For people; why it is not online, if it should be.
          type: string
        node:
          description: 'Node that has it, empty: none.'
          type: string
        nodes:
          description: Nodes that may have it.
          items:
            type: string
          type: array
        operation:
          description: 'Running operation on it, 0: none.'
          format: uint64
          type: string
        packageState:
          $ref: '#/components/schemas/PackageState'
        state:
          $ref: '#/components/schemas/GroupState'
      type: object
    InterruptCommandRequest:
      properties:
        id:
          type: string
      type: object
    InterruptCommandResponse:
      properties: {}
      type: object
    InvitationInfo:
      properties:
        expiresMs:
          format: int64
          type: string
        id:
          type: string
        node:
          type: string
        used:
          type: boolean
      type: object
    InviteClusterRequest:
      properties:
        addresses:
          description: 'As in SetClusterAddressesRequest. Empty: as before.'
          items:
            type: string
          type: array
        diskGroups:
          description: Disk groups for which the daemon makes such tokens.
          items:
            type: string
          type: array
        replicaTokens:
          additionalProperties:
            type: string
          description: Tokens of SiteService.Invite that the new token carries along, by disk group.
          type: object
      type: object
    InviteClusterResponse:
      properties:
        diskGroups:
          description: Those of the request. An older release leaves them out, and its token does not pair them.
          items:
            type: string
          type: array
        expiresMs:
          format: int64
          type: string
        site:
          $ref: '#/components/schemas/GlobalSite'
        token:
          type: string
      type: object
    InviteNodeRequest:
      properties:
        node:
          $ref: '#/components/schemas/Node'
          description: With links if it is not configured yet.
        valid:
          description: '1m to 720h; unset: 1h.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    InviteNodeResponse:
      properties:
        expiresMs:
          format: int64
          type: string
        id:
          type: string
        token:
          description: A secret.
          type: string
      type: object
    InviteSiteRequest:
      properties:
        group:
          type: string
        site:
          $ref: '#/components/schemas/SiteIdentity'
        valid:
          description: 'Unset: an hour.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    InviteSiteResponse:
      properties:
        expires:
          format: date-time
          type: string
        site:
          $ref: '#/components/schemas/SiteInfo'
        token:
          type: string
      type: object
    JoinClusterRequest:
      properties:
        addresses:
          description: 'As in SetClusterAddressesRequest. Empty: as before.'
          items:
            type: string
          type: array
        token:
          type: string
      type: object
    JoinClusterResponse:
      properties:
        local:
          $ref: '#/components/schemas/GlobalSite'
        remote:
          $ref: '#/components/schemas/GlobalSite'
      type: object
    KeptData:
      properties:
        name:
          type: string
        recipe:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
      type: object
    LargestVolumeRequest:
      properties:
        group:
          type: string
        noChecksums:
          type: boolean
        rules:
          $ref: '#/components/schemas/VolumeRules'
      type: object
    LargestVolumeResponse:
      properties:
        size:
          format: int64
          type: string
      type: object
    Leadership:
      description: Leadership says how a leader replicates, and what its loss would mean.
      properties:
        commitsWait:
          description: Commits wait, since no follower is there.
          type: boolean
        failover:
          description: 'The last two in words: "if n1 fails, n2 leads and no commit is lost".'
          type: string
        followers:
          items:
            $ref: '#/components/schemas/Follower'
          type: array
        hazard:
          description: 'Which of the database''s settings a person should change; empty: none.'
          type: string
        lossless:
          description: The successor would have each acknowledged commit.
          type: boolean
        manual:
          description: 'No successor is named for a reason that is not about the data: the group is frozen, say.'
          type: boolean
        position:
          description: How far the leader's data reached at its last report.
          format: uint64
          type: string
        replication:
          $ref: '#/components/schemas/Replication'
        successor:
          description: 'The node that would lead next by itself; empty: none.'
          type: string
        synchronous:
          description: 'Each acknowledged commit is on one of these nodes too. Empty: that is not certain.'
          items:
            type: string
          type: array
      type: object
    LeftPairing:
      description: LeftPairing is that of a disk group with a site that the cluster has removed.
      properties:
        diskGroup:
          type: string
        replicas:
          description: Those that go on replicating with it.
          items:
            type: string
          type: array
        site:
          description: What the disk group calls that site.
          type: string
      type: object
    Limits:
      description: Limits are the times and counts that steer an agent. Set on a type they are defaults, on a resource they override. The names are those of VCS.
      properties:
        actionTimeout:
          description: Time limit of an action.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        alertOnMonitorTimeouts:
          description: 'An event after every so many monitor time-outs; 0: none.'
          type: integer
        attrChangedTimeout:
          description: Time limit of attr_changed.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        cleanRetryLimit:
          description: Failing cleans before the resource is given up as unable to offline.
          type: integer
        cleanTimeout:
          description: Time limit of clean.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        closeTimeout:
          description: Time limit of close.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        confInterval:
          description: Counts are reset after the resource has been online for this long.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        faultOnMonitorTimeouts:
          description: 'Monitor time-outs in a row that count as a fault; 0: never.'
          type: integer
        imfMode:
          description: 'Which resources tell their changes by notification: 0 none, 1 offline ones, 2 online ones, 3 both.'
          type: integer
        imfMonitorFreq:
          description: 'With notification a resource is monitored only every so many intervals, as second opinion; 0: not at all.'
          type: integer
        imfRegisterRetryLimit:
          description: Failing registrations before notification is given up until the state changes.
          type: integer
        infoInterval:
          description: 'How often info is called on an online resource; 0: never.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        infoTimeout:
          description: Time limit of info.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        levelTwoMonitorFreq:
          description: 'A monitor in so many goes through a deeper check (the agent''s second level); 0: never.'
          type: integer
        migrateTimeout:
          description: Time limit of migrate.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        migrateWaitLimit:
          description: Monitors after a migration that may still see it where it was.
          type: integer
        monitorInterval:
          description: How often an online resource is monitored.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        monitorTimeout:
          description: Time limit of monitor.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        offlineMonitorInterval:
          description: 'How often an offline resource is monitored; 0: never, so that what is started by hand goes unnoticed.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        offlineTimeout:
          description: Time limit of offline.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        offlineWaitLimit:
          description: Monitors after offline that may still say online before clean is called.
          type: integer
        onlineRetryLimit:
          description: Attempts to bring it online again after an ineffective or hung online.
          type: integer
        onlineTimeout:
          description: Time limit of online. An entry point that exceeds its limit is killed with all its processes.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        onlineWaitLimit:
          description: Monitors after online that may still say offline before online counts as ineffective.
          type: integer
        openTimeout:
          description: Time limit of open.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        restartLimit:
          description: Restarts in place within conf_interval before a fault is reported.
          type: integer
        toleranceLimit:
          description: Unexpected offline monitors in a row that are forgiven.
          type: integer
      type: object
    Link:
      description: Link is one path of a node to its peers. All nodes have the same link names in the same order.
      properties:
        address:
          description: 'IPv4 or IPv6 address, with or without a UDP port; without: 7946. Control traffic (TLS) uses the same port number over TCP.'
          type: string
        name:
          description: The same on all nodes.
          type: string
      type: object
    LinkInfo:
      description: LinkInfo is one link to one node as the asked node sees it.
      properties:
        arrivalBounds:
          description: 'Times between arrivals: upper bound of each bucket and count; the last bucket has no bound.'
          items:
            pattern: ^-?\d+(\.\d+)?s$
            type: string
          type: array
        arrivalCounts:
          items:
            format: uint64
            type: string
          type: array
        failures:
          description: How often it has failed since guard started.
          format: uint64
          type: string
        forged:
          format: uint64
          type: string
        link:
          type: string
        localAddress:
          type: string
        lossPercent:
          description: Of heartbeats that should have arrived, in percent.
          type: number
        lost:
          format: uint64
          type: string
        malformed:
          format: uint64
          type: string
        node:
          type: string
        peerAddress:
          type: string
        probation:
          description: 'It comes and goes: it is told as in trouble until it has held for this much longer. Unset: it does not.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        received:
          format: uint64
          type: string
        refused:
          format: uint64
          type: string
        replayed:
          format: uint64
          type: string
        roundTripP50:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        roundTripP99:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        sendErrors:
          format: uint64
          type: string
        sent:
          format: uint64
          type: string
        sinceHeard:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        state:
          $ref: '#/components/schemas/LinkState'
      type: object
    LinkOutlook:
      properties:
        nextFailure:
          type: string
        node:
          type: string
        state:
          $ref: '#/components/schemas/LinkState'
      type: object
    LinkState:
      description: LinkState of a link to a node, or of a node over all its links.
      enum:
        - LINK_STATE_UNSPECIFIED
        - LINK_STATE_CONNECTING
        - LINK_STATE_UP
        - LINK_STATE_TROUBLE
        - LINK_STATE_DOWN
        - LINK_STATE_JEOPARDY
      type: string
    ListBackupsRequest:
      properties:
        group:
          description: The name of the service.
          type: string
      type: object
    ListBackupsResponse:
      properties:
        backups:
          description: Those of all services of that name, the oldest first.
          items:
            $ref: '#/components/schemas/BackupInfo'
          type: array
      type: object
    ListClusterFSRequest:
      properties: {}
      type: object
    ListClusterFSResponse:
      properties:
        fileSystems:
          items:
            $ref: '#/components/schemas/ClusterFS'
          type: array
      type: object
    ListDeletedVolumesRequest:
      properties:
        group:
          description: 'Empty: all.'
          type: string
      type: object
    ListDeletedVolumesResponse:
      properties:
        volumes:
          description: In each group the oldest comes first.
          items:
            $ref: '#/components/schemas/DeletedVolumeInfo'
          type: array
      type: object
    ListDiskGroupsRequest:
      properties:
        imported:
          description: 'Only those that are imported here: no disk is asked.'
          type: boolean
      type: object
    ListDiskGroupsResponse:
      properties:
        absent:
          description: The groups that should be imported, and are not. Only set in answers to `imported`.
          items:
            type: string
          type: array
        groups:
          items:
            $ref: '#/components/schemas/DiskGroupInfo'
          type: array
        maxLevel:
          description: The highest level that this vold imports. Not set in answers to `imported`.
          type: integer
      type: object
    ListDisksRequest:
      properties: {}
      type: object
    ListDisksResponse:
      properties:
        disks:
          description: Sorted by path.
          items:
            $ref: '#/components/schemas/DiskInfo'
          type: array
      type: object
    ListDrillsRequest:
      properties:
        group:
          description: 'Empty: all.'
          type: string
      type: object
    ListDrillsResponse:
      properties:
        drills:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/SiteDrill'
          type: array
      type: object
    ListEventsRequest:
      properties:
        after:
          description: 'Only events with a higher number; 0: from the first that is kept.'
          format: uint64
          type: string
        atLeast:
          $ref: '#/components/schemas/Severity'
        before:
          description: 'Only events with a lower number; 0: up to the newest.'
          format: uint64
          type: string
        codes:
          description: 'Only events whose code begins with one of these. Empty: all.'
          items:
            type: string
          type: array
        group:
          description: 'Only of this group; empty: any.'
          type: string
        limit:
          description: 'The newest so many. 0: all, in answers of at most 10,000.'
          type: integer
        node:
          type: string
        resource:
          type: string
        sinceMs:
          description: Only events of this time or later, Unix milliseconds.
          format: int64
          type: string
        untilMs:
          description: 'Only events before this time, Unix milliseconds; 0: up to now.'
          format: int64
          type: string
      type: object
    ListEventsResponse:
      properties:
        events:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/Event'
          type: array
        gaps:
          description: Which of the events that were asked for this node does not have, oldest first.
          items:
            $ref: '#/components/schemas/EventGap'
          type: array
        moreBefore:
          description: 'There may be earlier ones that were asked for: ask again with before as it is here. 0: that was all.'
          format: uint64
          type: string
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListFSQuotasRequest:
      properties:
        fs:
          type: string
      type: object
    ListFenceRequest:
      properties: {}
      type: object
    ListFenceResponse:
      properties:
        devices:
          items:
            $ref: '#/components/schemas/FenceDevice'
          type: array
        faults:
          description: What is wrong with devices on the asked node.
          items:
            type: string
          type: array
        nodes:
          description: Sorted by name.
          items:
            $ref: '#/components/schemas/FenceNodeInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListGlobalRequest:
      properties:
        arrivals:
          description: Groups that are to come to this site, in that order. The response says which would find no room.
          items:
            type: string
          type: array
      type: object
    ListGlobalResponse:
      properties:
        crowded:
          additionalProperties:
            type: string
          description: Why one of the arrivals would find no room beside those before it, by group.
          type: object
        groups:
          items:
            $ref: '#/components/schemas/GlobalGroup'
          type: array
        sites:
          items:
            $ref: '#/components/schemas/GlobalSite'
          type: array
      type: object
    ListGroupsRequest:
      properties: {}
      type: object
    ListGroupsResponse:
      properties:
        groups:
          items:
            $ref: '#/components/schemas/GroupInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListInvitationsRequest:
      properties: {}
      type: object
    ListInvitationsResponse:
      properties:
        invitations:
          items:
            $ref: '#/components/schemas/InvitationInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListLinksRequest:
      properties: {}
      type: object
    ListLinksResponse:
      properties:
        linkNames:
          description: Names in order.
          items:
            type: string
          type: array
        links:
          items:
            $ref: '#/components/schemas/LinkInfo'
          type: array
        outlooks:
          description: 'Per node, in words: what the next failure of a link would do.'
          items:
            $ref: '#/components/schemas/LinkOutlook'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListNodeAttributesRequest:
      properties:
        name:
          description: 'Empty: all.'
          type: string
      type: object
    ListNodeAttributesResponse:
      properties:
        attributes:
          description: Sorted by node and name.
          items:
            $ref: '#/components/schemas/NodeAttribute'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListNodesRequest:
      properties: {}
      type: object
    ListNodesResponse:
      properties:
        nodes:
          items:
            $ref: '#/components/schemas/NodeInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListNotifiersRequest:
      properties:
        here:
          description: What the asked node itself knows; else what the leader knows.
          type: boolean
      type: object
    ListNotifiersResponse:
      properties:
        notifiers:
          items:
            $ref: '#/components/schemas/NotifierStatus'
          type: array
        snmpEngineId:
          description: What authoritativeEngineID SNMP v3 traps of this cluster bear, in hexadecimal digits.
          type: string
        source:
          $ref: '#/components/schemas/Source'
        unknown:
          description: Why the leader could not be asked; then only numbers are known.
          type: string
      type: object
    ListOperationsRequest:
      properties:
        all:
          description: Also those that have ended and are kept.
          type: boolean
        everyKind:
          description: Also ask for what RunService.List returns.
          type: boolean
      type: object
    ListOperationsResponse:
      properties:
        gaps:
          items:
            type: string
          type: array
        operations:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/Operation'
          type: array
        runs:
          description: Only with every_kind, as in ListRunsResponse.
          items:
            $ref: '#/components/schemas/Run'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListPathsRequest:
      properties:
        disk:
          description: 'Empty: all.'
          type: string
      type: object
    ListPathsResponse:
      properties:
        disks:
          items:
            $ref: '#/components/schemas/MultipathDisk'
          type: array
      type: object
    ListPlansRequest:
      properties: {}
      type: object
    ListPlansResponse:
      properties:
        runs:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/PlanRun'
          type: array
      type: object
    ListPoolRequest:
      properties:
        unused:
          description: Also look for disks that could be added.
          type: boolean
      type: object
    ListPoolResponse:
      properties:
        nodes:
          items:
            $ref: '#/components/schemas/NodePool'
          type: array
      type: object
    ListRecipesRequest:
      properties: {}
      type: object
    ListRecipesResponse:
      properties:
        faults:
          description: What is wrong with files in /etc/holdfast/recipes.
          items:
            type: string
          type: array
        recipes:
          items:
            $ref: '#/components/schemas/Recipe'
          type: array
      type: object
    ListRecordsRequest:
      properties: {}
      type: object
    ListRecordsResponse:
      properties:
        records:
          items:
            $ref: '#/components/schemas/DiskGroupRecord'
          type: array
      type: object
    ListReplicasRequest:
      properties:
        group:
          description: 'Empty: all groups.'
          type: string
        imported:
          description: 'Without a group: leave out those that other nodes serve.'
          type: boolean
      type: object
    ListReplicasResponse:
      properties:
        replicas:
          items:
            $ref: '#/components/schemas/ReplicaInfo'
          type: array
      type: object
    ListResourcesRequest:
      properties:
        group:
          description: 'Empty: of all groups.'
          type: string
      type: object
    ListResourcesResponse:
      properties:
        resources:
          items:
            $ref: '#/components/schemas/ResourceInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListRunsRequest:
      properties:
        all:
          description: Also those that have ended and are kept.
          type: boolean
      type: object
    ListRunsResponse:
      properties:
        gaps:
          description: Why some may be missing.
          items:
            type: string
          type: array
        runs:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/Run'
          type: array
      type: object
    ListServiceRunsRequest:
      properties: {}
      type: object
    ListServiceRunsResponse:
      properties:
        runs:
          items:
            $ref: '#/components/schemas/ServiceRun'
          type: array
      type: object
    ListServicesRequest:
      properties:
        promises:
          description: Also judge each service's promises.
          type: boolean
      type: object
    ListServicesResponse:
      properties:
        kept:
          description: Data of services that were deleted, or never finished.
          items:
            $ref: '#/components/schemas/KeptData'
          type: array
        services:
          items:
            $ref: '#/components/schemas/ServiceInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListSignalsRequest:
      properties: {}
      type: object
    ListSignalsResponse:
      properties:
        signals:
          items:
            $ref: '#/components/schemas/SignalInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ListSitesRequest:
      properties:
        group:
          description: 'Empty: all groups.'
          type: string
        probe:
          description: Call each of them.
          type: boolean
      type: object
    ListSitesResponse:
      properties:
        sites:
          items:
            $ref: '#/components/schemas/SiteInfo'
          type: array
      type: object
    ListSnapshotsRequest:
      properties:
        group:
          description: 'Empty: all groups.'
          type: string
        imported:
          description: 'Without a group: leave out those that other nodes serve.'
          type: boolean
      type: object
    ListSnapshotsResponse:
      properties:
        caches:
          items:
            $ref: '#/components/schemas/CacheInfo'
          type: array
        schedules:
          items:
            $ref: '#/components/schemas/ScheduleInfo'
          type: array
        snapshots:
          description: By group, oldest first.
          items:
            $ref: '#/components/schemas/SnapshotInfo'
          type: array
      type: object
    ListTasksRequest:
      properties:
        volume:
          type: string
      type: object
    ListTasksResponse:
      properties:
        tasks:
          items:
            $ref: '#/components/schemas/TaskInfo'
          type: array
      type: object
    ListTypesRequest:
      properties: {}
      type: object
    ListTypesResponse:
      properties:
        source:
          $ref: '#/components/schemas/Source'
        types:
          items:
            $ref: '#/components/schemas/ResourceType'
          type: array
      type: object
    ListUsersRequest:
      properties: {}
      type: object
    ListUsersResponse:
      properties:
        source:
          $ref: '#/components/schemas/Source'
        users:
          items:
            $ref: '#/components/schemas/User'
          type: array
      type: object
    ListVolumeKeysRequest:
      properties:
        group:
          description: 'Empty: all that are imported here or shared.'
          type: string
        here:
          description: Only this node tries.
          type: boolean
      type: object
    ListVolumeKeysResponse:
      properties:
        volumes:
          items:
            $ref: '#/components/schemas/VolumeKeyInfo'
          type: array
      type: object
    ListVolumeSetsRequest:
      properties:
        group:
          type: string
      type: object
    ListVolumeSetsResponse:
      properties:
        sets:
          items:
            $ref: '#/components/schemas/VolumeSetInfo'
          type: array
      type: object
    ListVolumesRequest:
      properties:
        group:
          type: string
        used:
          description: Count what the volumes use. That takes up to a second.
          type: boolean
      type: object
    ListVolumesResponse:
      properties:
        volumes:
          items:
            $ref: '#/components/schemas/VolumeInfo'
          type: array
      type: object
    ListZonesRequest:
      properties: {}
      type: object
    ListZonesResponse:
      properties:
        conditions:
          description: Those of the status that are about zones.
          items:
            $ref: '#/components/schemas/Condition'
          type: array
        source:
          $ref: '#/components/schemas/Source'
        zones:
          description: By name. A last one without a name has the nodes and points whose zone is not known.
          items:
            $ref: '#/components/schemas/ZoneInfo'
          type: array
      type: object
    LoadInfo:
      description: LoadInfo is one dimension of what a node has to give.
      properties:
        capacity:
          format: int64
          type: string
        dimension:
          type: string
        high:
          description: Above the node's warning level.
          type: boolean
        left:
          description: What a further group may take; below 0 the node is overloaded.
          format: int64
          type: string
        limit:
          description: It is a whole number of things (limits of the node), not a capacity.
          type: boolean
        measured:
          description: used was measured (holdfast node load).
          type: boolean
        reserved:
          description: Kept back from placement.
          format: int64
          type: string
        used:
          description: What groups that run there, or are on their way, declare; or what is measured. Rounded up.
          format: int64
          type: string
      type: object
    LoadSample:
      description: LoadSample is what was written in a span of time.
      properties:
        bytes:
          format: int64
          type: string
        length:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        logged:
          description: 'Bytes that a log takes for them, and the highest rate of those in bytes a second. A peak of 0: it was even.'
          format: int64
          type: string
        peak:
          format: int64
          type: string
        time:
          description: Its beginning.
          format: date-time
          type: string
        writes:
          format: int64
          type: string
      type: object
    LockDiskPoint:
      description: LockDiskPoint is a slot on a block device or file that all nodes share.
      properties:
        disk:
          description: Written by lockdisk format, 32 hexadecimal digits.
          type: string
        path:
          description: Absolute path on every node, unless paths says otherwise.
          type: string
        paths:
          additionalProperties:
            type: string
          description: By node name.
          type: object
        slot:
          description: Slot of this cluster on the disk, from 0.
          type: integer
      type: object
    LockDiskSpec:
      description: LockDiskSpec names a disk that holdfast lockdisk format has prepared.
      properties:
        path:
          description: Absolute path on every node, unless paths says otherwise.
          type: string
        paths:
          additionalProperties:
            type: string
          description: By node name.
          type: object
      type: object
    LockNode:
      description: LockNode is one node as the kernels know it.
      properties:
        address:
          description: The IP address of its first link.
          type: string
        boot:
          description: The kernel's boot_id.
          type: string
        expelled:
          description: 'Why it has to be reset; empty: it does not.'
          type: string
        id:
          description: New whenever the node begins without a lockspace.
          type: integer
        unheard:
          description: The nodes whose dlmd it does not hear, sorted.
          items:
            type: string
          type: array
      type: object
    Lockspace:
      properties:
        device:
          type: string
        id:
          description: The same on all nodes, and not 0.
          type: integer
        members:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/LockspaceMember'
          type: array
        round:
          description: Each change of the kernels that take part begins a round.
          format: uint64
          type: string
        started:
          description: All have stopped in this round, and no member is lost. So they may start.
          type: boolean
      type: object
    LockspaceMember:
      description: LockspaceMember is one node's mount.
      properties:
        boot:
          type: string
        node:
          type: string
        nodeId:
          description: As the node had them when it came.
          type: integer
        number:
          format: uint64
          type: string
        phase:
          $ref: '#/components/schemas/LockspaceMember.Phase'
        stopped:
          description: The last round in which it has stopped.
          format: uint64
          type: string
      type: object
    LockspaceMember.Phase:
      enum:
        - PHASE_UNSPECIFIED
        - PHASE_ANNOUNCED
        - PHASE_ENTERED
        - PHASE_LOST
        - PHASE_EXPIRED
      type: string
    Lockspaces:
      description: Lockspaces is the cluster's record of all of them.
      properties:
        nodes:
          additionalProperties:
            $ref: '#/components/schemas/LockNode'
          description: By their names. A node keeps its entry after its last unmount, and loses it when it is lost.
          type: object
        revision:
          description: Rises with each change. Nodes, lockspaces, members and rounds take their numbers from it.
          format: uint64
          type: string
        spaces:
          additionalProperties:
            $ref: '#/components/schemas/Lockspace'
          description: 'By their names: the file system''s UUID in 32 hexadecimal digits.'
          type: object
      type: object
    MailNotifier:
      description: MailNotifier sends mail by SMTP, with STARTTLS where the server offers it.
      properties:
        caFile:
          description: 'PEM file with the authority of the server''s certificate. Unset: those of the system.'
          type: string
        from:
          description: Address of the sender.
          type: string
        passwordFile:
          description: Absolute path, the same on all nodes; readable by root only.
          type: string
        server:
          description: 'host:port; without a port: 25.'
          type: string
        to:
          description: Addresses of the receivers.
          items:
            type: string
          type: array
        user:
          description: For authentication; then STARTTLS is demanded. The password is the first line of password_file.
          type: string
      type: object
    MakePlainFSRequest:
      properties:
        volume:
          type: string
      type: object
    ManageFaults:
      description: ManageFaults says who deals with faults.
      enum:
        - MANAGE_FAULTS_UNSPECIFIED
        - MANAGE_FAULTS_ALL
        - MANAGE_FAULTS_NONE
      type: string
    MapLoss:
      description: MapLoss has ids of groups and volumes.
      properties:
        degrades:
          description: They go on with less redundancy.
          items:
            type: string
          type: array
        moves:
          description: They are interrupted, and have another node to start on.
          items:
            type: string
          type: array
        stops:
          description: They stop working.
          items:
            type: string
          type: array
      type: object
    MapNeed:
      description: MapNeed is met while count of these parts work.
      properties:
        count:
          type: integer
        of:
          items:
            type: string
          type: array
        placement:
          description: They are the nodes that run a group, or could run it.
          type: boolean
      type: object
    MapPart:
      description: MapPart is something that can be lost.
      properties:
        condition:
          description: What is wrong with it.
          type: string
        detail:
          description: 'For people: "ext4 at /srv/db".'
          type: string
        id:
          description: KIND:NAME, such as "disk:data/d1".
          type: string
        kind:
          description: '"group", "resource", "guest", "filesystem", "diskgroup", "volume", "copy", "disk", "path", "device" or "node".'
          type: string
        loss:
          $ref: '#/components/schemas/MapLoss'
          description: What its loss would do now, also to parts that this map leaves out.
        name:
          type: string
        needs:
          description: It works while all of these are met.
          items:
            $ref: '#/components/schemas/MapNeed'
          type: array
        state:
          $ref: '#/components/schemas/MapPart.State'
      type: object
    MapPart.State:
      enum:
        - STATE_UNSPECIFIED
        - HEALTHY
        - DEGRADED
        - FAILED
        - OFFLINE
        - UNKNOWN
      type: string
    MeasureDiskRequest:
      properties:
        disk:
          contentEncoding: base64
          description: Its identity, 16 bytes.
          type: string
      type: object
    MeasureDiskResponse:
      properties:
        sizes:
          additionalProperties:
            format: int64
            type: string
          description: Bytes, by each device through which this node reaches the disk.
          type: object
        usable:
          description: 'Bytes that this node''s data path can use. 0: it does not have the disk open.'
          format: int64
          type: string
      type: object
    MessageApplication:
      properties:
        dropped:
          type: integer
        name:
          type: string
        pending:
          description: Messages that wait for it, and those that were dropped since it last asked.
          type: integer
        registered:
          type: boolean
      type: object
    MessageParts:
      description: MessageParts serve those who show only a part of a resource's message.
      properties:
        cause:
          description: 'What the agent has found, without what was being done and where the log is. Empty: the whole message.'
          type: string
        lastLine:
          description: What a process printed last, if it has ended by itself.
          type: string
      type: object
    MessageStatusRequest:
      properties:
        group:
          type: string
        replica:
          type: string
      type: object
    MessageStatusResponse:
      properties:
        applications:
          items:
            $ref: '#/components/schemas/MessageApplication'
          type: array
        frozen:
          description: Name of the application for whose message the replica is frozen.
          type: string
      type: object
    MigrateGroupRequest:
      properties:
        bandwidth:
          description: 'Most bytes per second. 0: as the resource says.'
          format: uint64
          type: string
        group:
          type: string
        node:
          type: string
      type: object
    MigrateGroupResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    MigrateReplicaRequest:
      properties:
        group:
          type: string
        ifUnused:
          description: Refuse while somebody at the Primary has a volume open.
          type: boolean
        replica:
          type: string
        site:
          description: 'The new Primary. Empty on a Secondary: this site.'
          type: string
      type: object
    MigrateReplicaResponse:
      properties:
        held:
          description: For which writes were held.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    MigrationObstacle:
      description: MigrationObstacle keeps a guest from leaving a node while it runs. The node could start it all the same.
      properties:
        inherent:
          description: It lies in the guest's devices or state, which may be intended.
          type: boolean
        targets:
          description: 'The nodes that it can''t go to. Empty: all.'
          items:
            type: string
          type: array
      type: object
    MountCheckpointRequest:
      description: MountCheckpointRequest mounts a checkpoint for reading. Its result is a ClusterFS.
      properties:
        checkpoint:
          type: string
        fs:
          type: string
        mountPoint:
          type: string
        nodes:
          description: 'Empty: those of the file system.'
          items:
            type: string
          type: array
      type: object
    MountFSRequest:
      description: MountFSRequest mounts a file system.
      properties:
        fs:
          type: string
        nodes:
          description: 'Empty: all of its nodes. New ones are added to its group.'
          items:
            type: string
          type: array
        options:
          description: The mount options of these nodes from now on.
          type: string
      type: object
    MountedFS:
      description: MountedFS is the cluster's record of a file system that some node mounts.
      properties:
        number:
          description: 'Of the server''s start; 0: it has not started. Clients talk to this server alone.'
          format: uint64
          type: string
        server:
          description: 'The session whose node is to serve; 0: all are ending.'
          format: uint64
          type: string
        serving:
          description: The server has ended its recovery.
          type: boolean
        sessions:
          description: Oldest first.
          items:
            $ref: '#/components/schemas/FSSession'
          type: array
        trouble:
          description: Why the server does not start.
          type: string
      type: object
    MultipathDisk:
      properties:
        device:
          description: The device that stands for the disk in other commands.
          type: string
        group:
          description: 'Both empty: it is in no group.'
          type: string
        id:
          type: string
        name:
          type: string
        paths:
          items:
            $ref: '#/components/schemas/PathInfo'
          type: array
        policy:
          description: '"least-queue", "round-robin", "latency", "active-passive"; or "device-mapper", which then manages the paths.'
          type: string
      type: object
    NameList:
      properties:
        names:
          items:
            type: string
          type: array
      type: object
    NewEncryption:
      description: NewEncryption asks for a volume with a key of its own.
      properties:
        recovery:
          description: The answer has a recovery key. Set it only if a person gets that answer.
          type: boolean
        sectorSize:
          description: 'Bytes of the volume''s blocks, 512 or 4096. 0: as its disks have.'
          type: integer
        unlock:
          description: 'The ways to unlock it. Empty: "cluster".'
          items:
            type: string
          type: array
      type: object
    NewGuest:
      description: NewGuest describes a virtual machine.
      properties:
        cpus:
          type: integer
        memory:
          description: Such as "2G".
          type: string
        name:
          type: string
        networks:
          description: Such as "bridge=br0".
          items:
            type: string
          type: array
        nodes:
          description: 'Empty: all that use volumes.'
          items:
            type: string
          type: array
        settings:
          description: Further attributes of type VirtualMachine, as NAME=VALUE.
          items:
            type: string
          type: array
        start:
          description: Also apply its group, which starts it.
          type: boolean
      type: object
    NewSecondary:
      description: NewSecondary says how a site begins. Without existing, its volumes are created.
      properties:
        bunker:
          description: It gets only a log, and is the bunker of the site that is the Primary now. Its link is synchronous by default.
          type: boolean
        checkpoint:
          description: 'Implies existing: they were restored from a backup that began after this checkpoint.'
          type: string
        equal:
          description: 'Implies existing: they equal the Primary''s as those were when the replica was created. Nothing is compared.'
          type: boolean
        existing:
          description: It has volumes of the same names and sizes, which are overwritten. Only what differs is sent.
          type: boolean
        logRules:
          $ref: '#/components/schemas/VolumeRules'
          description: 'Of the log there. Unset: rules.'
        rules:
          $ref: '#/components/schemas/VolumeRules'
          description: 'Of the volumes and the log that are created there. Unset: as many mirrors as here, if its disks allow that.'
        settings:
          $ref: '#/components/schemas/ReplicaSettings'
        site:
          type: string
        stopped:
          description: It gets nothing until it is resumed.
          type: boolean
      type: object
    Node:
      description: Node is one machine.
      properties:
        capacity:
          additionalProperties:
            format: int64
            type: string
          description: 'What it has to give to groups that declare a load, by dimension: cpu, memory, units … Without a dimension it has no bound in it.'
          type: object
        evacuateOnShutdown:
          description: Its groups move away when the operating system shuts the node down or reboots it.
          type: boolean
        fenceLevels:
          description: 'Tried in order until one succeeds. Empty: this node can''t be switched off.'
          items:
            $ref: '#/components/schemas/FenceLevel'
          type: array
        frozen:
          description: No group comes to a frozen node; what runs there stays.
          type: boolean
        frozenReason:
          description: Why it is frozen and by whom, for people.
          type: string
        limits:
          additionalProperties:
            format: int64
            type: string
          description: 'Whole numbers of things that groups with prerequisites use up: licences, exclusive pairs.'
          type: object
        links:
          description: One to eight.
          items:
            $ref: '#/components/schemas/Link'
          type: array
        loadTimeThreshold:
          description: How long the load must exceed the warning level.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        loadWarningLevel:
          description: Percent of any capacity in use above which the node is warned of after load_time_threshold.
          type: integer
        name:
          description: As in its certificate.
          type: string
        reservedCapacity:
          additionalProperties:
            format: int64
            type: string
          description: Kept back from placement, by dimension; must be less than the capacity.
          type: object
        site:
          description: 'Its zone: an availability zone, a fire compartment or a building.'
          type: string
        weight:
          description: For preferred fencing by node weight.
          type: integer
      type: object
    NodeAttribute:
      description: NodeAttribute is one note. Two with the same name and different lifetimes are different notes.
      properties:
        name:
          type: string
        node:
          description: 'Empty: it is about the whole cluster.'
          type: string
        untilReboot:
          description: It ends when its node restarts or leaves the cluster. Else it stays.
          type: boolean
        value:
          type: string
      type: object
    NodeInfo:
      description: NodeInfo is what the cluster and the asked node know of a node.
      properties:
        detaching:
          description: It is being stopped, and what runs there goes on without the cluster.
          type: boolean
        engineDown:
          description: Its heartbeats say that its engine is down; services go on meanwhile.
          type: boolean
        frozen:
          type: boolean
        groups:
          description: Groups with anything online there, sorted.
          items:
            type: string
          type: array
        guardIncarnation:
          format: uint64
          type: string
        holds:
          items:
            $ref: '#/components/schemas/Hold'
          type: array
        leader:
          type: boolean
        linkState:
          $ref: '#/components/schemas/LinkState'
          description: Over all links, as the asked node sees it; its own is always up.
        linkStates:
          description: State of each of its links, in the order of links.
          items:
            $ref: '#/components/schemas/LinkState'
          type: array
        links:
          items:
            $ref: '#/components/schemas/Link'
          type: array
        load:
          description: Dimensions in which it has a capacity or a limit, or in which something is measured; sorted, limits last.
          items:
            $ref: '#/components/schemas/LoadInfo'
          type: array
        name:
          type: string
        phase:
          $ref: '#/components/schemas/NodePhase'
        raftId:
          format: uint64
          type: string
        reset:
          description: 'Why it is to be reset; empty: it is not.'
          type: string
        self:
          description: The asked node itself.
          type: boolean
        silence:
          description: An announced silence runs.
          type: boolean
        site:
          type: string
        suspected:
          type: boolean
        waitingForProof:
          description: 'Takeover from an evicted node waits for proof that it has stopped; empty: it does not.'
          type: string
      type: object
    NodeNames:
      properties:
        nodes:
          items:
            type: string
          type: array
        points:
          description: Coordination points that fail with them.
          items:
            type: string
          type: array
      type: object
    NodePhase:
      description: NodePhase of a node in the cluster.
      enum:
        - NODE_PHASE_UNSPECIFIED
        - NODE_PHASE_DOWN
        - NODE_PHASE_JOINING
        - NODE_PHASE_RUNNING
        - NODE_PHASE_LEAVING
        - NODE_PHASE_FAULTED
      type: string
    NodePool:
      description: NodePool is one node's part of the pool.
      properties:
        disks:
          items:
            $ref: '#/components/schemas/PoolDisk'
          type: array
        node:
          type: string
        problem:
          description: 'Why nothing is known of it. Empty: it has answered.'
          type: string
        unused:
          items:
            $ref: '#/components/schemas/UnusedDisk'
          type: array
      type: object
    NodeSecurity:
      properties:
        absent:
          description: It is not a member now.
          type: boolean
        authority:
          format: uint64
          type: string
        certificateEndsMs:
          format: int64
          type: string
        certificateGeneration:
          format: uint64
          type: string
        certificateRequest:
          contentEncoding: base64
          description: A public key (PKIX, DER) for which it waits for a certificate of this generation.
          type: string
        heartbeatKey:
          format: uint64
          type: string
        keyless:
          description: It has no key of the authority.
          type: boolean
        node:
          type: string
        protocolMax:
          type: integer
        protocolMin:
          type: integer
        version:
          type: string
      type: object
    Notifier:
      description: Notifier tells somebody of events, from the leader. Each event is told once, in order; after a crash of the leader those that it told in its last second may be told twice, with the same number.
      properties:
        codes:
          description: 'Only events whose code begins with one of these. Empty: all.'
          items:
            type: string
          type: array
        giveUpAfter:
          description: An event that could not be delivered for so long is given up, and that is an event itself.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        groups:
          description: 'Only events about these groups and their resources. Empty: all events.'
          items:
            type: string
          type: array
        mail:
          $ref: '#/components/schemas/MailNotifier'
          description: Only one field of the choice "way" is set.
        name:
          description: For people and events.
          type: string
        program:
          $ref: '#/components/schemas/ProgramNotifier'
          description: Only one field of the choice "way" is set.
        severity:
          $ref: '#/components/schemas/Severity'
          description: Lowest severity to send.
        snmp:
          $ref: '#/components/schemas/SnmpNotifier'
          description: Only one field of the choice "way" is set.
        webhook:
          $ref: '#/components/schemas/WebhookNotifier'
          description: Only one field of the choice "way" is set.
      type: object
    NotifierStatus:
      description: NotifierStatus is how far a notifier is.
      properties:
        codes:
          items:
            type: string
          type: array
        done:
          description: 'Last event that it is done with: told, given up, or none of those that it tells.'
          format: uint64
          type: string
        error:
          description: 'Why the last try failed; empty: it did not, or there was none.'
          type: string
        failingSinceMs:
          format: int64
          type: string
        failures:
          description: Failed tries in a row, since when, and when the next one is.
          type: integer
        lastDeliveryMs:
          description: 'By the leader that runs it. Unix milliseconds; 0: none since that leader took over.'
          format: int64
          type: string
        name:
          type: string
        nextTryMs:
          format: int64
          type: string
        pending:
          description: Events that it has yet to tell, as far as the replicated state has them.
          format: uint64
          type: string
        severity:
          $ref: '#/components/schemas/Severity'
          description: Least severity that is told.
        to:
          description: 'Where to, for people. Of a webhook only the host: the rest may be a secret.'
          type: string
        way:
          description: '"program", "mail", "snmp" or "webhook".'
          type: string
      type: object
    OcfAgent:
      description: OcfAgent is a resource agent of the Open Cluster Framework, version 1.
      properties:
        agent:
          description: The agent's file name in that directory.
          type: string
        promoteAll:
          description: Each copy is promoted as part of its start, and is online only then. For agents such as galera.
          type: boolean
        provider:
          description: Directory below /usr/lib/ocf/resource.d.
          type: string
      type: object
    OfflineGroupRequest:
      properties:
        force:
          description: Without waiting for preoffline, and over a halt that was aborted.
          type: boolean
        group:
          type: string
        node:
          description: 'Empty: wherever it runs.'
          type: string
        propagate:
          description: The groups that depend on it first.
          type: boolean
      type: object
    OfflineGroupResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    OfflineResourceRequest:
      properties:
        group:
          type: string
        node:
          type: string
        resource:
          type: string
      type: object
    OfflineResourceResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    OnlineGroupRequest:
      properties:
        acceptLoss:
          description: 'Of a leader group: promote a copy although it may lack data that another one has.'
          type: boolean
        group:
          type: string
        node:
          description: 'Empty: the best one.'
          type: string
        propagate:
          description: The groups that it depends on first.
          type: boolean
      type: object
    OnlineGroupResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    OnlineResourceRequest:
      properties:
        group:
          type: string
        node:
          type: string
        resource:
          type: string
      type: object
    OnlineResourceResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    OpenGuestRequest:
      properties:
        group:
          type: string
        resource:
          type: string
        screen:
          description: 'The screen speaks RFB, the protocol of VNC. Unset: the serial port.'
          type: boolean
      type: object
    OpenGuestResponse:
      properties:
        token:
          type: string
      type: object
    OpenId:
      description: OpenId is a provider of OpenID Connect. It says who somebody is; the cluster's users say what they may do.
      properties:
        caFile:
          description: 'PEM file with the authority of the provider''s certificate. Unset: those of the system.'
          type: string
        clientId:
          description: What the provider calls the console.
          type: string
        clientSecretFile:
          description: 'File whose first line is the client''s secret, on every node. Unset: a public client.'
          type: string
        issuer:
          description: The provider's https address, exactly as its tokens name it.
          type: string
        userClaim:
          description: 'Claim that names the person. Choose one that people can''t set themselves. Unset: sub.'
          type: string
        users:
          additionalProperties:
            type: string
          description: 'The cluster''s user for each value of the claim. Empty: the value is the user''s name.'
          type: object
      type: object
    Opening:
      description: Opening is traffic that a firewall must let in.
      properties:
        anyAddress:
          description: It may also go to the node's other addresses.
          type: boolean
        from:
          description: 'The network of the senders. Empty: that of the card for the address to.'
          type: string
        onlyFrom:
          description: Nobody else needs to get in.
          type: boolean
        ports:
          description: Such as 80/tcp or 8000-8010/udp.
          type: string
        to:
          type: string
      type: object
    Operation:
      description: Operation is something that an administrator asked for and that takes time. It survives the loss of the node that accepted it. The log keeps the last 200.
      properties:
        action:
          description: 'For RESOURCE_ACTION: its name and arguments.'
          type: string
        arguments:
          items:
            type: string
          type: array
        bandwidth:
          description: 'For GROUP_MIGRATE: most bytes per second. 0: as the resource says.'
          format: uint64
          type: string
        cancelled:
          description: An administrator has cancelled this switch or evacuation.
          type: boolean
        cause:
          description: 'For an online that no administrator of this cluster has asked for: why it has begun.'
          type: string
        detach:
          description: 'For NODE_STOP: what runs goes on, without the cluster (live application detach).'
          type: boolean
        endedMs:
          format: int64
          type: string
        evacuate:
          description: 'For NODE_STOP: groups move away first.'
          type: boolean
        force:
          description: 'For offline: without waiting for PreOffline, and over a halt that was aborted. For online of a leader group: whatever data its copy lacks.'
          type: boolean
        group:
          type: string
        held:
          description: This offline has failed, but holds its group offline. From protocol 4 on.
          type: boolean
        id:
          format: uint64
          type: string
        kind:
          $ref: '#/components/schemas/OperationKind'
        message:
          description: What it waits for, or how it ended.
          type: string
        node:
          description: Target; empty for "any" (online, switch) or "wherever it runs" (offline).
          type: string
        propagate:
          description: 'For online and offline of a group: also the groups that it depends on (online), or that depend on it (offline). For switch: both.'
          type: boolean
        resource:
          type: string
        site:
          description: 'For SITE_SWITCH, and for the offline and the online that belong to one: the other site.'
          type: string
        siteNode:
          description: 'For SITE_SWITCH: the node at the other site. Empty: that site chooses.'
          type: string
        startedMs:
          format: int64
          type: string
        state:
          $ref: '#/components/schemas/OperationState'
      type: object
    OperationKind:
      description: OperationKind is what an administrator asked for.
      enum:
        - OPERATION_KIND_UNSPECIFIED
        - OPERATION_KIND_GROUP_ONLINE
        - OPERATION_KIND_GROUP_OFFLINE
        - OPERATION_KIND_GROUP_SWITCH
        - OPERATION_KIND_RESOURCE_ONLINE
        - OPERATION_KIND_RESOURCE_OFFLINE
        - OPERATION_KIND_NODE_STOP
        - OPERATION_KIND_RESOURCE_ACTION
        - OPERATION_KIND_NODE_EVACUATE
        - OPERATION_KIND_GROUP_MIGRATE
        - OPERATION_KIND_SITE_SWITCH
      type: string
    OperationState:
      description: OperationState of an operation.
      enum:
        - OPERATION_STATE_UNSPECIFIED
        - OPERATION_STATE_RUNNING
        - OPERATION_STATE_DONE
        - OPERATION_STATE_FAILED
      type: string
    Operations:
      description: Operations says what may be done to resources of a type.
      enum:
        - OPERATIONS_UNSPECIFIED
        - OPERATIONS_ON_OFF
        - OPERATIONS_ON_ONLY
        - OPERATIONS_NONE
      type: string
    PaceInfo:
      description: PaceInfo is the shortest peerinact that suits a node, by what its guard has measured.
      properties:
        node:
          type: string
        peerinact:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        why:
          type: string
      type: object
    Package:
      description: Package is a package as Serviceguard's administrators write it. When it is applied it becomes a group of the same name, which carries it.
      properties:
        autoRun:
          description: Starts with the cluster and fails over.
          type: boolean
        dependencies:
          description: Packages that must be up, or down, for this one to run.
          items:
            $ref: '#/components/schemas/PackageDependency'
          type: array
        externalPreScript:
          description: 'Programs called with validate, start and stop: the first before everything else, and after it when halting.'
          items:
            type: string
          type: array
        externalScript:
          description: Programs likewise, between the addresses and the services.
          items:
            type: string
          type: array
        failbackPolicy:
          description: Whether it returns by itself to the first node of node_name.
          type: string
        failoverPolicy:
          description: 'Which node is taken: the first of node_name, the one with fewest packages, or the first at the site where it ran; with site_preferred_manual never another site.'
          type: string
        frozen:
          description: 'As of the group that it becomes: no automatic action and no operation.'
          type: boolean
        frozenReason:
          description: Why it is frozen and by whom, for people.
          type: string
        genericResources:
          description: Signals that must be up.
          items:
            $ref: '#/components/schemas/PackageGenericResource'
          type: array
        haltScriptTimeout:
          description: 'How long an external script may take to stop. Unset: without limit.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        ipAddress:
          description: Relocatable addresses with prefix length.
          items:
            type: string
          type: array
        monitoredSubnets:
          description: Subnets that must be up where it runs.
          items:
            $ref: '#/components/schemas/PackageSubnet'
          type: array
        mounts:
          description: File systems, mounted in this order.
          items:
            $ref: '#/components/schemas/PackageMount'
          type: array
        name:
          description: Unique among packages, groups and resources.
          type: string
        nodeFailFastEnabled:
          description: The node is reset when the package fails.
          type: boolean
        nodeName:
          description: In order; "*" is all nodes, sorted by name.
          items:
            type: string
          type: array
        pev:
          additionalProperties:
            type: string
          description: Passed to all scripts as PEV_NAME.
          type: object
        priority:
          description: '1 to 3000, lower is more important; 0: no_priority.'
          type: integer
        runScriptTimeout:
          description: 'How long an external script may take to start. Unset: without limit.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        services:
          description: Commands that stay in the foreground and are watched.
          items:
            $ref: '#/components/schemas/PackageService'
          type: array
        successorHaltTimeout:
          description: 'Dependents are given so long to halt first; 0s: they are halted at the same time. Unset: without limit.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        takeover:
          $ref: '#/components/schemas/Takeover'
          description: 'What must be proven of a lost node before the package starts elsewhere. Unset: storage if it mounts a file system for writing that other nodes can reach, else time.'
        type:
          $ref: '#/components/schemas/PackageType'
        vg:
          description: Disk groups that are imported before anything is mounted, in this order.
          items:
            type: string
          type: array
        weights:
          additionalProperties:
            format: int64
            type: string
          description: What it needs of the nodes' capacity, by name. Up to 3 decimals. package_limit is 1 unless written.
          type: object
        weightsThousandths:
          additionalProperties:
            type: integer
          description: 'What weights have after the decimal point, by the same names: 500 of 1.5. YAML has both in weights.'
          type: object
      type: object
    PackageDependency:
      description: PackageDependency on another package.
      properties:
        down:
          description: 'DOWN instead of UP: exclusion.'
          type: boolean
        location:
          description: 'Where it must be so: up on the same node, a different one or any; down on the same node or all.'
          type: string
        name:
          description: For people.
          type: string
        package:
          description: The package that this one depends on.
          type: string
      type: object
    PackageGenericResource:
      description: PackageGenericResource is a signal from outside that the package needs.
      properties:
        beforeStart:
          description: Evaluated before the start instead of during it.
          type: boolean
        name:
          description: Name of the signal.
          type: string
        upCriteria:
          description: 'Of extended resources: ">= 10" and the like. Empty: a simple resource must be up.'
          type: string
      type: object
    PackageMount:
      description: PackageMount is a file system.
      properties:
        directory:
          description: Where it is mounted.
          type: string
        fsckOpt:
          description: Arguments of fsck.
          type: string
        mountOpt:
          description: Options, separated by commas.
          type: string
        mountRetryCount:
          description: How often mounting is tried again.
          type: integer
        name:
          description: Block device.
          type: string
        server:
          description: 'Of a file system that a server exports (nfs): the server; name is the exported directory.'
          type: string
        type:
          description: ext4, xfs and the like.
          type: string
        umountRetryCount:
          description: How often unmounting is tried again, after ending the processes that use it.
          type: integer
      type: object
    PackageService:
      description: PackageService is a command that must stay in the foreground.
      properties:
        cmd:
          description: Program with its arguments, run without a shell.
          type: string
        failFastEnabled:
          description: The node is reset when the service fails for good.
          type: boolean
        haltTimeout:
          description: From SIGTERM to SIGKILL.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        name:
          description: Unique in the package.
          type: string
        restart:
          description: 'Restarts in place; -1: unlimited.'
          type: integer
      type: object
    PackageState:
      description: PackageState is the state of a group in the words of Serviceguard.
      enum:
        - PACKAGE_STATE_UNSPECIFIED
        - PACKAGE_STATE_STARTING
        - PACKAGE_STATE_START_WAIT
        - PACKAGE_STATE_RUNNING
        - PACKAGE_STATE_HALTING
        - PACKAGE_STATE_HALT_WAIT
        - PACKAGE_STATE_HALTED
        - PACKAGE_STATE_HALT_ABORTED
        - PACKAGE_STATE_FAILING
        - PACKAGE_STATE_FAIL_WAIT
        - PACKAGE_STATE_FAILED
        - PACKAGE_STATE_RELOCATE_WAIT
        - PACKAGE_STATE_MAINTENANCE
        - PACKAGE_STATE_DETACHED
        - PACKAGE_STATE_RECONFIGURING
        - PACKAGE_STATE_RECONFIGURE_WAIT
        - PACKAGE_STATE_BLOCKED
        - PACKAGE_STATE_CHANGING
        - PACKAGE_STATE_UNKNOWN
      type: string
    PackageSubnet:
      description: PackageSubnet must be up where the package runs.
      properties:
        partial:
          description: Some of the subnets marked so suffice, together.
          type: boolean
        subnet:
          description: 10.1.2.0/24.
          type: string
      type: object
    PackageType:
      description: PackageType of a Serviceguard package.
      enum:
        - PACKAGE_TYPE_UNSPECIFIED
        - PACKAGE_TYPE_FAILOVER
        - PACKAGE_TYPE_MULTI_NODE
        - PACKAGE_TYPE_SYSTEM_MULTI_NODE
      type: string
    PairSiteRequest:
      properties:
        group:
          type: string
        site:
          $ref: '#/components/schemas/SiteIdentity'
        token:
          type: string
      type: object
    PairSiteResponse:
      properties:
        local:
          $ref: '#/components/schemas/SiteInfo'
        remote:
          $ref: '#/components/schemas/SiteInfo'
      type: object
    ParseDocumentsRequest:
      properties:
        text:
          type: string
      type: object
    ParseDocumentsResponse:
      properties:
        documents:
          $ref: '#/components/schemas/Configuration'
      type: object
    PathInfo:
      properties:
        access:
          description: 'What the device reports by ALUA or ANA, such as "active/optimized". Empty: nothing.'
          type: string
        controller:
          description: 'The adapter, such as "host3". Empty: unknown.'
          type: string
        device:
          type: string
        errors:
          format: int64
          type: string
        failures:
          description: How often it went out of service.
          format: int64
          type: string
        inFlight:
          format: int64
          type: string
        latency:
          description: Moving average.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        readBytes:
          format: int64
          type: string
        readTime:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        reads:
          description: Counted since the data path has opened the disk.
          format: int64
          type: string
        reason:
          description: Why it has failed last.
          type: string
        state:
          description: '"active", "standby", "unstable", "checking", "failed", "wrong-disk", "disabled"; "unused" while the disk is closed.'
          type: string
        writeBytes:
          format: int64
          type: string
        writeTime:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        writes:
          format: int64
          type: string
      type: object
    PauseReplicaRequest:
      description: In these three an empty site stands for all Secondaries on the Primary, and for itself on a Secondary.
      properties:
        group:
          type: string
        replica:
          type: string
        site:
          type: string
      type: object
    PauseReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    PlanAction:
      description: PlanAction has either run or confirm.
      properties:
        confirm:
          description: What a person must confirm.
          type: string
        run:
          description: A command for /bin/sh.
          type: string
        timeout:
          description: 'Of run. Unset: 10 minutes.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    PlanRun:
      description: PlanRun is one run of a plan, and its record.
      properties:
        endedMs:
          format: int64
          type: string
        name:
          type: string
        number:
          description: Counts the runs of its cluster.
          format: uint64
          type: string
        revision:
          description: Rises with each change.
          format: uint64
          type: string
        startedMs:
          format: int64
          type: string
        state:
          description: '"running", "waiting" for a person, "failed" until a person goes on, "done" or "cancelled".'
          type: string
        steps:
          items:
            $ref: '#/components/schemas/PlanStep'
          type: array
        toSite:
          type: string
        user:
          description: Who has begun it.
          type: string
      type: object
    PlanRunRequest:
      properties:
        request:
          additionalProperties: true
          description: Its type chooses the kind of operation; docs/design/operations.md lists them.
          properties:
            '@type':
              type: string
          type: object
      type: object
    PlanStep:
      properties:
        endedMs:
          format: int64
          type: string
        group:
          type: string
        kind:
          description: '"stop", "move", "takeover" (a person takes the group over), "run", "confirm" or "check".'
          type: string
        message:
          description: Its result, or who has confirmed or skipped it.
          type: string
        node:
          description: The node that carries it out.
          type: string
        site:
          description: Where the group goes.
          type: string
        startedMs:
          format: int64
          type: string
        state:
          description: '"pending", "running", "waiting", "failed", "done" or "skipped".'
          type: string
        text:
          description: The command, or what is to be confirmed.
          type: string
        timeout:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    PlanTier:
      description: PlanTier is one global group.
      properties:
        afterStart:
          items:
            $ref: '#/components/schemas/PlanAction'
          type: array
        beforeStart:
          items:
            $ref: '#/components/schemas/PlanAction'
          type: array
        beforeStop:
          items:
            $ref: '#/components/schemas/PlanAction'
          type: array
        group:
          type: string
        sites:
          additionalProperties:
            type: string
          description: 'For a group in other clusters: the site that it goes to, by the site that the plan goes to.'
          type: object
      type: object
    PledgeReplicaRequest:
      properties:
        confirmed:
          description: A pledge whose sites the ticket has for certain, and no others.
          format: uint64
          type: string
        group:
          type: string
        replica:
          type: string
        takeOver:
          description: This site has taken a ticket that lists it, and is to become the Primary.
          type: boolean
        ticket:
          description: The global group whose ticket it is.
          type: string
        wanted:
          description: A Primary is to answer no flush without its synchronous members until the ticket has dropped them.
          type: boolean
      type: object
    PledgeReplicaResponse:
      properties:
        behind:
          additionalProperties:
            type: string
          description: 'Of a Primary: why the role could not go to a site soon, by site. A Secondary hears of its backlog late.'
          type: object
        identity:
          description: Of the replica, in hexadecimal digits.
          type: string
        pledge:
          description: 'Of a Primary: a number that changes with the sites, which the ticket is to list. 0: it has no pledge.'
          format: uint64
          type: string
        primary:
          type: boolean
        site:
          description: The name of this member.
          type: string
        sites:
          items:
            type: string
          type: array
        unattached:
          description: Those of its volumes that have no writable block device at this site, unless a resource attaches them.
          items:
            type: string
          type: array
        unfit:
          description: 'Of a Secondary: why it could not take over.'
          type: string
        unready:
          description: Why a planned move could not bring the role here, with all writes.
          type: string
        volumes:
          description: The names of its volumes.
          items:
            type: string
          type: array
      type: object
    PlexInfo:
      properties:
        disks:
          items:
            type: string
          type: array
        missing:
          description: Bytes that it lacks.
          format: int64
          type: string
        number:
          type: integer
        reason:
          type: string
        state:
          description: '"active", "iofail", "stale", "offline", "returning", "temp".'
          type: string
        volume:
          description: Part of a layered volume that it belongs to; else the volume.
          type: string
      type: object
    PlexMove:
      description: PlexMove is one copy of a volume, or of a part of it, on its way to other disks.
      properties:
        from:
          items:
            type: string
          type: array
        part:
          type: string
        partial:
          description: The plex lies on both tiers and stays. Only what it has on the disks in from moves.
          type: boolean
        plex:
          type: integer
        size:
          description: Bytes.
          format: int64
          type: string
        to:
          items:
            type: string
          type: array
        volume:
          description: GROUP/VOLUME
          type: string
      type: object
    PlexPiece:
      description: PlexPiece is a run of a disk, or a volume of the layer below.
      properties:
        column:
          type: integer
        disk:
          type: string
        diskOffset:
          description: From the beginning of the device.
          format: int64
          type: string
        length:
          format: int64
          type: string
        offset:
          description: In the column.
          format: int64
          type: string
        volume:
          $ref: '#/components/schemas/VolumeTree'
      type: object
    PlexTree:
      properties:
        columns:
          type: integer
        number:
          type: integer
        pieces:
          items:
            $ref: '#/components/schemas/PlexPiece'
          type: array
        stripeUnit:
          type: integer
      type: object
    PointInfo:
      description: PointInfo is a coordination point as the asked node sees it.
      properties:
        abstains:
          description: It has forgotten what it promised and does nothing until it is added anew.
          type: boolean
        elsewhere:
          additionalProperties:
            type: string
          description: Other members that can't use it, and why, by name.
          type: object
        error:
          description: Why it can't be used, or what went wrong last.
          type: string
        notSeen:
          description: 'Of a lock disk: members that are heard, and whose blocks do not change as the asked node sees them.'
          items:
            type: string
          type: array
        point:
          $ref: '#/components/schemas/CoordinationPoint'
        reachable:
          type: boolean
        roundTrip:
          description: Of the last request that was answered.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        since:
          description: How long it has been so.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        where:
          description: '"arbiter 192.0.2.9:7947", "disk /dev/mapper/lock, slot 3".'
          type: string
      type: object
    PointSpec:
      description: PointSpec is a coordination point that an administrator wants.
      properties:
        arbiterToken:
          description: A secret, made by holdfast arbiter token. Only one field of the choice "kind" is set.
          type: string
        lockDisk:
          $ref: '#/components/schemas/LockDiskSpec'
          description: Only one field of the choice "kind" is set.
        name:
          type: string
      type: object
    PoolDisk:
      description: PoolDisk is a disk or a directory. Its sizes are bytes that volumes can use.
      properties:
        free:
          format: int64
          type: string
        path:
          type: string
        problem:
          description: 'Why it can''t be used now. Empty: it can.'
          type: string
        size:
          format: int64
          type: string
        slices:
          items:
            $ref: '#/components/schemas/PoolSlice'
          type: array
      type: object
    PoolSlice:
      description: PoolSlice is a partition or a file that one service has.
      properties:
        inGroup:
          description: It is a disk of a disk group.
          type: boolean
        path:
          type: string
        service:
          type: string
        size:
          description: Bytes that volumes can use.
          format: int64
          type: string
      type: object
    PreferredFencing:
      description: PreferredFencing is the rule by which the better side of a split is found.
      enum:
        - PREFERRED_FENCING_UNSPECIFIED
        - PREFERRED_FENCING_NONE
        - PREFERRED_FENCING_NODE_WEIGHT
        - PREFERRED_FENCING_GROUP_PRIORITY
        - PREFERRED_FENCING_SITE
      type: string
    PreviewCommandRequest:
      properties:
        arguments:
          description: As in StartCommandRequest.
          items:
            type: string
          type: array
      type: object
    PreviewCommandResponse:
      properties:
        result:
          $ref: '#/components/schemas/CommandResult'
      type: object
    PrintDocumentsRequest:
      properties:
        documents:
          $ref: '#/components/schemas/Configuration'
      type: object
    PrintDocumentsResponse:
      properties:
        text:
          type: string
      type: object
    ProbeResourceRequest:
      properties:
        group:
          type: string
        node:
          type: string
        resource:
          type: string
      type: object
    ProbeResourceResponse:
      properties: {}
      type: object
    ProgramNotifier:
      description: 'ProgramNotifier runs a program with the event as JSON on its standard input. Exit status 0: delivered.'
      properties:
        command:
          description: Program with its arguments, run without a shell.
          type: string
        timeout:
          description: A run that takes longer is killed and has failed.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    Promise:
      description: Promise is a failure that something survives.
      properties:
        code:
          description: Stable; docs/reference/conditions.md lists them.
          type: string
        evidence:
          items:
            $ref: '#/components/schemas/Evidence'
          type: array
        group:
          type: string
        message:
          type: string
        node:
          description: The node whose loss it is about.
          type: string
        site:
          description: The site that is to take the group over.
          type: string
        state:
          $ref: '#/components/schemas/Assurance'
          description: The worst of its evidence.
        zone:
          description: The zone whose loss it is about.
          type: string
      type: object
    ProtectDevicesRequest:
      properties:
        group:
          type: string
        readOnly:
          additionalProperties:
            type: boolean
          description: By the name of the volume.
          type: object
      type: object
    ProtectDevicesResponse:
      properties: {}
      type: object
    ProtectServiceRequest:
      description: ProtectServiceRequest lets another site stand by for a running service. Its result is ServiceChanges.
      properties:
        acceptRecipe:
          description: As in ApplyServiceRequest.
          type: boolean
        name:
          type: string
        site:
          $ref: '#/components/schemas/ServiceSite'
      type: object
    PurgeVolumeRequest:
      properties:
        volume:
          description: GROUP/VOLUME for all that had the name, or GROUP/IDENTITY.
          type: string
      type: object
    PurgeVolumeResponse:
      properties: {}
      type: object
    QueryHistoryRequest:
      properties:
        labels:
          additionalProperties:
            type: string
          description: Only series with these labels.
          type: object
        metric:
          description: A name of docs/reference/metrics.md.
          type: string
        seconds:
          description: How far back, up to a week.
          type: integer
      type: object
    QueryHistoryResponse:
      properties:
        curves:
          description: At most 64, sorted by their labels.
          items:
            $ref: '#/components/schemas/Curve'
          type: array
        more:
          description: There are further series.
          type: boolean
        node:
          type: string
        startMs:
          description: Beginning of the first step, Unix milliseconds.
          format: int64
          type: string
        stepMs:
          format: int64
          type: string
      type: object
    RankedNode:
      description: RankedNode is a node as the policy of a group sees it.
      properties:
        activeGroups:
          type: integer
        current:
          description: The group runs there.
          type: boolean
        load:
          items:
            $ref: '#/components/schemas/LoadInfo'
          type: array
        measure:
          description: 'What the policy compares, in words: "3 active groups", "60 left of cpu 100 and 4096 of memory".'
          type: string
        node:
          type: string
        position:
          description: Place in the system list, from 1.
          type: integer
        rank:
          description: 'From 1; 0: it can''t take the group.'
          type: integer
        rejected:
          description: 'Why it can''t; empty: it can.'
          type: string
        score:
          description: Greater is better. Only compared with those of the same answer.
          type: number
      type: object
    RawCondition:
      description: RawCondition is a condition on its way from the node that has found it. The receiver makes its text.
      properties:
        arguments:
          additionalProperties:
            $ref: '#/components/schemas/Argument'
          type: object
        code:
          type: string
      type: object
    ReadGuestRequest:
      properties:
        group:
          type: string
        token:
          type: string
      type: object
    ReadGuestResponse:
      properties:
        closed:
          description: The connection has ended, and this is the last answer.
          type: boolean
        data:
          contentEncoding: base64
          type: string
      type: object
    ReaddressRequest:
      properties:
        nodes:
          description: Names, and the addresses of all links in their order.
          items:
            $ref: '#/components/schemas/Node'
          type: array
      type: object
    ReaddressResponse:
      properties: {}
      type: object
    ReattachSnapshotsRequest:
      properties:
        group:
          type: string
        snapshots:
          items:
            type: string
          type: array
      type: object
    ReattachSnapshotsResponse:
      properties:
        sources:
          items:
            type: string
          type: array
      type: object
    ReceiveMessageRequest:
      properties:
        application:
          type: string
        group:
          type: string
        replica:
          type: string
        wait:
          description: 'At most a minute. Unset: it does not wait.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    ReceiveMessageResponse:
      properties:
        body:
          contentEncoding: base64
          type: string
        frozen:
          description: The replica waits for Unfreeze.
          type: boolean
        label:
          description: Those that were taken at the message.
          type: string
        position:
          format: int64
          type: string
        site:
          description: The sender's site.
          type: string
        snapshots:
          items:
            type: string
          type: array
      type: object
    Recipe:
      description: Recipe says how a kind of service is made. ${NAME} in its texts stands for a value; its scripts get the values as variables.
      properties:
        address:
          $ref: '#/components/schemas/RecipeAddress'
          description: 'Unset: it takes no address.'
        addressRequires:
          description: Resources that must be online before the address is.
          items:
            type: string
          type: array
        adopt:
          description: Script that runs in its place with --from. $new already has the copy; onto $device the script copies by itself.
          type: string
        adoptedClient:
          description: 'The same for data that have come by --from. Empty: as client.'
          type: string
        appArmorPaths:
          description: Files that those programs must read and write, and directories with a / at their end.
          items:
            type: string
          type: array
        appArmorProfiles:
          description: Patterns of the files in /etc/apparmor.d whose profiles may confine its programs.
          items:
            type: string
          type: array
        checks:
          items:
            $ref: '#/components/schemas/RecipeCheck'
          type: array
        cleanup:
          description: Script that each node runs when the service is deleted.
          type: string
        client:
          description: The line that a client needs.
          type: string
        clientPorts:
          description: Ports that the firewall must open for clients, such as 80, 53/udp or 8000-8010. A text may list several.
          items:
            type: string
          type: array
        description:
          description: One sentence.
          type: string
        disksOptional:
          description: It also works without disks.
          type: boolean
        from:
          description: 'What --from names, in a few words. Empty: it takes no data in.'
          type: string
        groups:
          description: In the order of their start. One is called ${name}, and gets the disks and the address.
          items:
            $ref: '#/components/schemas/Group'
          type: array
        initialize:
          description: Script that makes new data in the directory $new, or on $device.
          type: string
        labelLike:
          additionalProperties:
            type: string
          description: 'For SELinux: its directories, each with the path whose labels it gets, such as ${data}: /var/lib/mysql.'
          type: object
        listensAtAddress:
          description: Its programs listen only at its address. So two services of this recipe may have the same port.
          type: boolean
        name:
          type: string
        onlyWith:
          additionalProperties:
            type: string
          description: 'Resources that are left out while a value is empty: the resource, and the name of the value.'
          type: object
        parameters:
          items:
            $ref: '#/components/schemas/RecipeParameter'
          type: array
        peerPorts:
          description: The same for the service's other nodes, between their first links.
          items:
            type: string
          type: array
        ports:
          description: TCP ports that must be free on each node.
          items:
            type: string
          type: array
        prepare:
          description: Script that each node runs before the data are made. It may be repeated.
          type: string
        programs:
          description: Each node needs them.
          items:
            $ref: '#/components/schemas/RecipeProgram'
          type: array
        reconfigure:
          description: Script that fits the data to changed values while the service is stopped. $old_NAME is the value before.
          type: string
        secrets:
          description: Names of passwords, which are generated and kept with the data.
          items:
            type: string
          type: array
        setPassword:
          description: Script that gives the running service the new $password. It may be repeated.
          type: string
        storage:
          $ref: '#/components/schemas/RecipeStorage'
          description: 'Where its data are. Unset: it has none.'
        units:
          description: Patterns of systemd units that would be in its way. They are stopped and disabled.
          items:
            type: string
          type: array
        upgrade:
          $ref: '#/components/schemas/RecipeUpgrade'
          description: 'Unset: holdfast service upgrade refuses.'
        users:
          description: Each node needs them, with the same uid and gid.
          items:
            type: string
          type: array
      type: object
    RecipeAddress:
      enum:
        - RECIPE_ADDRESS_UNSPECIFIED
        - RECIPE_ADDRESS_REQUIRED
        - RECIPE_ADDRESS_OPTIONAL
      type: string
    RecipeCheck:
      description: RecipeCheck is a script that changes nothing. If it fails, its output says what is wrong and what to do.
      properties:
        firstNode:
          description: Only the node that makes the data runs it.
          type: boolean
        name:
          description: If set, its output becomes the value of this name, and must be the same on all nodes.
          type: string
        script:
          type: string
        title:
          description: What holds when it passes.
          type: string
      type: object
    RecipeParameter:
      description: RecipeParameter is a value that the user of a recipe sets.
      properties:
        default:
          description: It may name other values, as in ${network}.
          type: string
        description:
          type: string
        kind:
          $ref: '#/components/schemas/RecipeParameter.Kind'
          description: 'Unset: a word.'
        name:
          description: Small letters, digits and underscores.
          type: string
        required:
          type: boolean
        words:
          description: 'The only values that are allowed. Empty: all of its kind.'
          items:
            type: string
          type: array
      type: object
    RecipeParameter.Kind:
      enum:
        - KIND_UNSPECIFIED
        - KIND_WORD
        - KIND_TEXT
        - KIND_NUMBER
        - KIND_PORT
        - KIND_PATH
        - KIND_NETWORK
      type: string
    RecipeProgram:
      description: RecipeProgram is a program that a recipe needs.
      properties:
        name:
          description: A name or the pattern of a path. Of several, separated by blanks, one is enough.
          type: string
        package:
          description: The package that has it, for the message.
          type: string
      type: object
    RecipeStorage:
      enum:
        - RECIPE_STORAGE_UNSPECIFIED
        - RECIPE_STORAGE_FILES
        - RECIPE_STORAGE_VOLUME
        - RECIPE_STORAGE_LOCAL
      type: string
    RecipeUpgrade:
      description: RecipeUpgrade has the scripts that take a service to a newer version. $to is the major version that it will have.
      properties:
        convert:
          description: 'Converts the data of the stopped service, and checks them. Unset: the major version can''t change.'
          type: string
        finish:
          description: Runs when the converted service has started. It may be repeated.
          type: string
        installed:
          description: Prints the version of a node's programs for $to, or fails and says what to install.
          type: string
        majorNumbers:
          description: 'How many of a version''s numbers make the major version. Unset: one.'
          type: integer
        running:
          description: Prints the version that runs, such as 15.4.
          type: string
      type: object
    ReclaimSpaceRequest:
      properties:
        group:
          type: string
      type: object
    ReclaimSpaceResponse:
      properties:
        bytes:
          description: Bytes that were offered to the disks. A disk may ignore that.
          format: int64
          type: string
        skipped:
          description: Disks that were left out, because they are missing or fail.
          items:
            type: string
          type: array
      type: object
    RecoverTransferRequest:
      properties:
        force:
          description: Go on without disks that are missing, or without the other group if no disk names it.
          type: boolean
        group:
          description: The source or the target.
          type: string
      type: object
    RecoverTransferResponse:
      properties: {}
      type: object
    RefreshSnapshotsRequest:
      properties:
        group:
          type: string
        noFreeze:
          description: Run no hooks, and freeze no file system.
          type: boolean
        snapshots:
          items:
            type: string
          type: array
      type: object
    RefreshSnapshotsResponse:
      properties:
        snapshots:
          items:
            $ref: '#/components/schemas/SnapshotInfo'
          type: array
      type: object
    RegisterApplicationRequest:
      properties:
        application:
          type: string
        deliverTimeout:
          description: 'For which a message waits to be received. Unset: ten minutes. 0: no limit.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        group:
          type: string
        replica:
          type: string
      type: object
    RegisterApplicationResponse:
      properties: {}
      type: object
    RehearseCommandRequest:
      properties:
        command:
          additionalProperties: true
          description: A request to create a disk group, to add or replace a disk, to resize or scrub a volume, to add a mirror, to create or delete snapshots, to set a task, or to pause, resume or migrate a replica. Others are refused.
          properties:
            '@type':
              type: string
          type: object
        disks:
          description: 'Only between nodes: the records of the disks that the asking node would prepare and share for the command.'
          items:
            contentEncoding: base64
            type: string
          type: array
      type: object
    RehearseCommandResponse:
      properties:
        changes:
          description: What the command would change, in sentences for people.
          items:
            type: string
          type: array
      type: object
    RehearseOperationsRequest:
      properties:
        operations:
          description: Each takes a group or a resource offline on one node.
          items:
            $ref: '#/components/schemas/Operation'
          type: array
      type: object
    RehearseOperationsResponse:
      properties:
        refusals:
          description: 'One for each operation; empty: it would begin.'
          items:
            type: string
          type: array
      type: object
    Rejection:
      description: Rejection is why a group does not run on a node.
      properties:
        node:
          type: string
        reason:
          type: string
      type: object
    RelayoutInfo:
      properties:
        from:
          $ref: '#/components/schemas/VolumeRules'
        moved:
          description: Bytes that are in the new layout.
          format: int64
          type: string
        reverse:
          description: They return to the old one.
          type: boolean
        to:
          $ref: '#/components/schemas/VolumeRules'
      type: object
    RelayoutRequest:
      properties:
        dryRun:
          type: boolean
        rate:
          description: 'Bytes per second of the volume''s copies from now on; 0: what the load leaves.'
          format: int64
          type: string
        reverse:
          description: Turn the relayout around that is under way.
          type: boolean
        rules:
          $ref: '#/components/schemas/VolumeRules'
          description: What is unset stays as it is, as far as the layout has it. Disks that were named before bind no longer.
        step:
          description: 'Bytes between two checkpoints, a multiple of 4096. 0: by the volume''s size.'
          format: int64
          type: string
        volume:
          type: string
      type: object
    RelayoutResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    RemoveClusterRequest:
      properties:
        name:
          type: string
      type: object
    RemoveClusterResponse:
      properties:
        incomplete:
          description: Some disk groups could not be asked, so there may be more.
          type: boolean
        pairings:
          description: The disk groups that still trust the site.
          items:
            $ref: '#/components/schemas/LeftPairing'
          type: array
      type: object
    RemoveDiskRequest:
      properties:
        disk:
          type: string
        evacuate:
          description: What volumes have there is copied to other disks first; the disk goes when that is complete.
          type: boolean
        group:
          type: string
        keepName:
          description: 'Although volumes have data there: the name stays for a replacement.'
          type: boolean
      type: object
    RemoveDiskResponse:
      properties: {}
      type: object
    RemoveFromPoolRequest:
      properties:
        disks:
          description: As NODE:PATH.
          items:
            type: string
          type: array
        dryRun:
          type: boolean
      type: object
    RemoveFromPoolResponse:
      properties: {}
      type: object
    RemoveMirrorRequest:
      properties:
        plex:
          type: integer
        volume:
          type: string
      type: object
    RemoveMirrorResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    RemoveNodeRequest:
      properties:
        dryRun:
          description: Only check that it could be removed once it has left. Releases without RunService ignore this field.
          type: boolean
        fromGroups:
          description: Also take it off the system lists of groups.
          type: boolean
        node:
          type: string
      type: object
    RemoveNodeResponse:
      properties: {}
      type: object
    RemoveReplicaVolumesRequest:
      properties:
        group:
          type: string
        replica:
          type: string
        volumes:
          items:
            type: string
          type: array
      type: object
    RemoveReplicaVolumesResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    RemoveSecondaryRequest:
      properties:
        force:
          description: Although it does not answer.
          type: boolean
        group:
          type: string
        replica:
          type: string
        site:
          type: string
      type: object
    RemoveSecondaryResponse:
      properties:
        notes:
          items:
            type: string
          type: array
      type: object
    RenameDiskGroupRequest:
      properties:
        name:
          type: string
        newName:
          type: string
      type: object
    RenameDiskGroupResponse:
      properties: {}
      type: object
    RenewRecoveryKeyRequest:
      properties:
        volume:
          type: string
      type: object
    RenewRecoveryKeyResponse:
      properties:
        notes:
          description: Where the former one still works.
          items:
            type: string
          type: array
        recoveryKey:
          description: Nothing shows it again.
          type: string
      type: object
    RenewServicePasswordRequest:
      description: RenewServicePasswordRequest gives a running service a new password. RecipeService.ShowService tells it.
      properties:
        acceptRecipe:
          description: As in ApplyServiceRequest.
          type: boolean
        name:
          type: string
      type: object
    RepairReplicaRequest:
      properties:
        disks:
          description: 'Disks or domains for the new space, as in VolumeRules. Empty: as before, or else any that work.'
          items:
            type: string
          type: array
        dryRun:
          type: boolean
        force:
          description: Accept the risks.
          type: boolean
        group:
          type: string
        replica:
          type: string
        volumes:
          description: Names of volumes, or of the log, that get new space although they seem to work.
          items:
            type: string
          type: array
      type: object
    RepairReplicaResponse:
      properties:
        actions:
          description: What was done, or would be.
          items:
            type: string
          type: array
        notes:
          items:
            type: string
          type: array
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
        risks:
          description: What a person has to accept.
          items:
            type: string
          type: array
      type: object
    ReplaceDiskRequest:
      properties:
        disk:
          type: string
        force:
          description: 'Although volumes have no other copy: they are lost.'
          type: boolean
        group:
          type: string
        init:
          type: boolean
        path:
          type: string
      type: object
    ReplaceDiskResponse:
      properties:
        disk:
          $ref: '#/components/schemas/DiskInfo'
        former:
          description: 'What the old disk is called until all that it has is copied. Empty: it is out of the group.'
          type: string
        lost:
          description: Volumes whose data is gone.
          items:
            type: string
          type: array
        notes:
          description: What has become of the replicas that had parts on it.
          items:
            type: string
          type: array
      type: object
    ReplayFSLogRequest:
      properties:
        volume:
          type: string
      type: object
    ReplicaBranch:
      properties:
        changed:
          format: int64
          type: string
        lastWrite:
          format: date-time
          type: string
        snapshots:
          description: Those that keep it.
          items:
            type: string
          type: array
        written:
          description: Bytes of its writes, and of the regions that they have changed.
          format: int64
          type: string
      type: object
    ReplicaCheckpoint:
      properties:
        name:
          type: string
        position:
          format: int64
          type: string
        since:
          description: Bytes that the log has taken since. The change map serves where the log does not reach back.
          format: int64
          type: string
        time:
          format: date-time
          type: string
      type: object
    ReplicaConflict:
      description: ReplicaConflict is one between two connected Primaries.
      properties:
        here:
          $ref: '#/components/schemas/ReplicaBranch'
          description: 'What each has written since they parted. No snapshots keep that yet. Unset: an older release does not tell.'
        id:
          description: Names both histories, and is the same at both sites.
          type: string
        there:
          $ref: '#/components/schemas/ReplicaBranch'
      type: object
    ReplicaDifference:
      properties:
        length:
          format: int64
          type: string
        offset:
          format: int64
          type: string
        volume:
          type: string
      type: object
    ReplicaFitness:
      description: ReplicaFitness says whether a member can take the Primary's role. Takeovers and migrations go by it.
      properties:
        age:
          description: 'Since the member was last connected. Unset: it is, or it is this one.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        loss:
          description: 'What a takeover there loses: "nothing", "unflushed", "if alone" (also what the Primary has written if it went on alone), "unsent", "since kept", "term" (all since the Primary has got its role), "data" or "unknown".'
          type: string
        reasons:
          description: Why it is not fit.
          items:
            type: string
          type: array
        verdict:
          description: '"fit", "goes back" (to the state before a resynchronisation), "unfit" (only with force), "impossible" or "unknown".'
          type: string
      type: object
    ReplicaInfo:
      properties:
        applied:
          format: int64
          type: string
        branch:
          $ref: '#/components/schemas/ReplicaBranch'
          description: Writes that this member gave up when another one had taken over.
        bunkerObstacle:
          type: string
        bunkerOf:
          description: 'This member is a bunker: it keeps only the log, while the site of this name is the Primary.'
          type: string
        bunkers:
          description: The other members that are bunkers, sorted by site.
          items:
            $ref: '#/components/schemas/ReplicaMember'
          type: array
        checkpoints:
          items:
            $ref: '#/components/schemas/ReplicaCheckpoint'
          type: array
        conditions:
          description: What is wrong, each with the next command.
          items:
            type: string
          type: array
        durable:
          format: int64
          type: string
        fitness:
          $ref: '#/components/schemas/ReplicaFitness'
        frozen:
          description: Name of the application for whose message it is frozen.
          type: string
        group:
          type: string
        id:
          type: string
        kept:
          description: Of the snapshots that a takeover goes back to while the volumes are not usable.
          format: date-time
          type: string
        lastWrite:
          description: Of the newest write here, by the Primary's clock.
          format: date-time
          type: string
        log:
          description: The log's volume, and its bytes.
          type: string
        logFullIn:
          description: 'Unset: it does not fill at the present rates.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        logSize:
          format: int64
          type: string
        logUsed:
          description: Bytes of it that the slowest Secondary still needs.
          format: int64
          type: string
        members:
          description: The other members that have volumes, sorted by site.
          items:
            $ref: '#/components/schemas/ReplicaMember'
          type: array
        name:
          type: string
        noSpareLog:
          description: 'Why this site could not replace a log that fails, although its setting says so. Empty: it could, or is not to.'
          type: string
        paused:
          description: This Secondary has paused itself.
          type: boolean
        position:
          description: Bytes and writes that it has taken since the replica was created, and the bytes that are durable and applied.
          format: int64
          type: string
        primary:
          type: string
        provisional:
          description: The Primary has taken over provisionally, and no person has elected it yet.
          type: boolean
        reliesOn:
          description: 'Of a Secondary: the bunker whose log a takeover replays, and why that would not work now.'
          type: string
        replay:
          $ref: '#/components/schemas/ReplicaReplay'
          description: A takeover is decided here, and replays a bunker's log.
        role:
          description: 'Here: "primary", "secondary", "bunker" or "unknown".'
          type: string
        settings:
          $ref: '#/components/schemas/ReplicaSettings'
          description: Of the link to this member while it is a Secondary.
        site:
          description: Names of this site, and of the Primary's as this one knows it.
          type: string
        state:
          description: '"ok", "degraded" (a Secondary is not connected or not usable), "failed" (this member does not work), "starting", "creating" or "deleting".'
          type: string
        summary:
          description: One sentence.
          type: string
        term:
          format: uint64
          type: string
        throttle:
          description: Why writes wait or fail now.
          type: string
        usable:
          description: 'This member can take the Primary''s role: its volumes are complete, healthy, and a state that a Primary had.'
          type: boolean
        volumes:
          items:
            $ref: '#/components/schemas/ReplicaVolume'
          type: array
        writeRate:
          description: Bytes a second that the log has taken lately.
          format: int64
          type: string
        writes:
          format: int64
          type: string
      type: object
    ReplicaMember:
      description: ReplicaMember is another site's copy. Lags, settings and progress are those of the Secondary of the two.
      properties:
        addresses:
          items:
            type: string
          type: array
        behind:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        behindBytes:
          format: int64
          type: string
        behindWrites:
          format: int64
          type: string
        bunkerOf:
          description: It is the bunker of the site with this name. While another one is the Primary, its state is "idle".
          type: string
        conflict:
          $ref: '#/components/schemas/ReplicaConflict'
        connected:
          type: boolean
        fitness:
          $ref: '#/components/schemas/ReplicaFitness'
        next:
          description: 'The command that helps; empty: none is needed.'
          type: string
        overflowed:
          description: The log no longer has all that it lacks.
          type: boolean
        rate:
          description: Bytes a second by which it has advanced lately.
          format: int64
          type: string
        reason:
          description: What it waits for, or why its connection has ended.
          type: string
        reliesOn:
          description: 'On the Primary: the bunker that this Secondary relies on, and why the two together may lack a flushed write.'
          type: string
        remaining:
          description: 'Until it has caught up. Unset: it has, or does not at the present rates.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        resyncBytes:
          description: 'Of a resynchronisation: bytes to compare, those that are done, and those that differed.'
          format: int64
          type: string
        resyncCopied:
          format: int64
          type: string
        resyncDone:
          format: int64
          type: string
        role:
          description: As in ReplicaInfo, and as it said last.
          type: string
        settings:
          $ref: '#/components/schemas/ReplicaSettings'
        site:
          type: string
        state:
          description: '"replicating", "resynchronising", "disconnected", "paused", "stopped", "stale", "conflict", "idle" (two Secondaries) or "unknown".'
          type: string
        summary:
          description: One sentence.
          type: string
        synchronous:
          description: 'Flushes wait for it now, and it is usable. If not: why.'
          type: boolean
        traffic:
          $ref: '#/components/schemas/ReplicaTraffic'
        unapplied:
          description: Bytes that its log has and its volumes do not.
          format: int64
          type: string
        usable:
          type: boolean
        verification:
          $ref: '#/components/schemas/ReplicaVerification'
          description: The last one.
        whyNotCovered:
          type: string
        whyNotSynchronous:
          type: string
      type: object
    ReplicaReplay:
      properties:
        bunker:
          type: string
        missing:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        missingBytes:
          description: 'What is still to come: bytes of the log, and the time that they span.'
          format: int64
          type: string
        obstacle:
          description: Why it does not go on now.
          type: string
      type: object
    ReplicaSettings:
      description: ReplicaSettings of a link. In a request, what is unset stays as it is, or gets its default. Answers set all.
      properties:
        bandwidth:
          description: 'Bytes a second, outside of the windows. 0: no limit.'
          format: int64
          type: string
        compression:
          description: '"auto" (default), "none", "lz4" or "zstd".'
          type: string
        connections:
          description: TCP connections, 1 to 16.
          type: integer
        everyWrite:
          description: 'With synchronous: all writes wait, not only flushes.'
          type: boolean
        highBytes:
          format: int64
          type: string
        highLag:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        highWrites:
          format: int64
          type: string
        latencyProtection:
          description: '"off" (default), "override" or "fail". It needs a high mark. A mark of 0 does not count.'
          type: string
        logFailure:
          description: 'What the member does as the Primary when its log fails: "fail" (default), or "replace".'
          type: string
        logProtection:
          description: '"autodcm" (default), "dcm", "override", "fail" or "off".'
          type: string
        lowWrites:
          format: int64
          type: string
        noWindows:
          type: boolean
        synchronous:
          description: '"off" (default), "override" or "fail".'
          type: string
        timeout:
          description: Silence that ends a link.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        windows:
          description: Any replace all that it had. no_windows removes those.
          items:
            $ref: '#/components/schemas/BandwidthWindow'
          type: array
      type: object
    ReplicaTraffic:
      description: ReplicaTraffic of a link since the data path started.
      properties:
        address:
          type: string
        bandwidth:
          format: int64
          type: string
        compression:
          description: In use now.
          type: string
        connections:
          type: integer
        connects:
          format: int64
          type: string
        error:
          description: Why the last attempt to connect has failed.
          type: string
        frames:
          format: int64
          type: string
        received:
          format: int64
          type: string
        receivedWire:
          format: int64
          type: string
        roundTrip:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        sent:
          description: Bytes before compression, and on the wire.
          format: int64
          type: string
        sentWire:
          format: int64
          type: string
      type: object
    ReplicaVerification:
      properties:
        differences:
          description: The first hundred.
          items:
            $ref: '#/components/schemas/ReplicaDifference'
          type: array
        different:
          format: int64
          type: string
        done:
          format: int64
          type: string
        ended:
          format: date-time
          type: string
        failure:
          type: string
        position:
          format: int64
          type: string
        size:
          description: 'Bytes: all, those that are compared, and those of the MiBs that differ.'
          format: int64
          type: string
        started:
          format: date-time
          type: string
        state:
          description: '"running", "equal", "different" or "failed".'
          type: string
      type: object
    ReplicaVolume:
      properties:
        lacking:
          description: Bytes at its end that had not been copied when a person forced a takeover.
          format: int64
          type: string
        name:
          type: string
        obstacle:
          description: Why the Primary can't copy the rest, with the next command.
          type: string
        size:
          description: 'Bytes: its length, and what was added and is still to be copied.'
          format: int64
          type: string
        torn:
          description: A forced takeover, or a restore that was given up, has left a mix of older and newer blocks. Accept ends that.
          type: boolean
        uncopied:
          format: int64
          type: string
      type: object
    Replication:
      description: Replication says when the leader of a database acknowledges a commit.
      enum:
        - REPLICATION_UNSPECIFIED
        - REPLICATION_ASYNCHRONOUS
        - REPLICATION_SYNCHRONOUS
        - REPLICATION_STRICT
        - REPLICATION_UNMANAGED
      type: string
    ReportDiskRequest:
      properties:
        disk:
          description: Identity of the disk.
          type: string
        group:
          type: string
        reason:
          type: string
      type: object
    ReportDiskResponse:
      properties: {}
      type: object
    ResetGuestVariablesRequest:
      properties:
        volume:
          type: string
      type: object
    ResizeDiskRequest:
      properties:
        disk:
          type: string
        group:
          type: string
      type: object
    ResizeDiskResponse:
      properties:
        added:
          description: 'Bytes that the group has gained. 0: the device has not grown.'
          format: int64
          type: string
        disk:
          $ref: '#/components/schemas/DiskInfo'
      type: object
    ResizeFileSystemRequest:
      properties:
        noZero:
          description: Do not wait for disks that zero slowly. The new space may then show what they held before.
          type: boolean
        size:
          description: Bytes, rounded up to what the volume's layout can hold.
          format: int64
          type: string
        volume:
          type: string
      type: object
    ResizeFileSystemResponse:
      properties:
        fileSystem:
          $ref: '#/components/schemas/FileSystemInfo'
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    ResizeReplicaRequest:
      properties:
        group:
          type: string
        relative:
          description: size is what it grows by.
          type: boolean
        replica:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
        volume:
          description: 'Empty: the log.'
          type: string
      type: object
    ResizeReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    ResizeVolumeRequest:
      properties:
        force:
          description: Shrink although what lies behind the new end is lost.
          type: boolean
        noZero:
          description: Do not wait for disks that zero slowly. The new space may then show what they held before.
          type: boolean
        size:
          description: Bytes.
          format: int64
          type: string
        volume:
          type: string
      type: object
    ResizeVolumeResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    Resource:
      description: Resource is one thing that a group needs.
      properties:
        attributes:
          additionalProperties:
            type: string
          description: Values as the type declares them.
          type: object
        autoStart:
          description: Brought online with the group.
          type: boolean
        checks:
          description: Asked after each monitor that finds it online. If one fails, the resource has failed.
          items:
            $ref: '#/components/schemas/Check'
          type: array
        critical:
          description: Its fault faults the group.
          type: boolean
        enabled:
          description: Monitored and managed.
          type: boolean
        inSiteDrill:
          description: 'What a site drill does with it: run its unit or foreign agent, or replace it by a stub. Unset: as its type says.'
          type: string
        limits:
          $ref: '#/components/schemas/Limits'
          description: What is not set here is as the type says.
        manageFaults:
          $ref: '#/components/schemas/ManageFaults'
          description: 'Unset: as the group says.'
        monitorOnly:
          description: Monitored, and nothing else is ever done with it.
          type: boolean
        name:
          description: Unique in the cluster.
          type: string
        nodeAttributes:
          additionalProperties:
            $ref: '#/components/schemas/Values'
          description: Attributes that differ on single nodes, by node name (VCS's local scope).
          type: object
        requires:
          description: Names of resources of the same group that must be online first.
          items:
            type: string
          type: array
        requiresAtLeast:
          description: At least so many of these must be online first.
          items:
            $ref: '#/components/schemas/AtLeast'
          type: array
        triggersEnabled:
          description: 'Triggers of this resource that are run: resfault, resnotoff, resrestart, resstatechange, resadminwait. Those of the group come on top.'
          items:
            type: string
          type: array
        type:
          description: A bundled type, or one of ResourceType.
          type: string
      type: object
    ResourceActionRequest:
      properties:
        action:
          description: One that its type knows.
          type: string
        arguments:
          items:
            type: string
          type: array
        group:
          type: string
        node:
          type: string
        resource:
          type: string
      type: object
    ResourceActionResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    ResourceActivity:
      description: ResourceActivity is what an agent is doing with a resource, or waits for.
      enum:
        - RESOURCE_ACTIVITY_UNSPECIFIED
        - RESOURCE_ACTIVITY_NONE
        - RESOURCE_ACTIVITY_WAITING_ONLINE
        - RESOURCE_ACTIVITY_ONLINE
        - RESOURCE_ACTIVITY_WAITING_OFFLINE
        - RESOURCE_ACTIVITY_OFFLINE
        - RESOURCE_ACTIVITY_CLEAN
        - RESOURCE_ACTIVITY_RESTARTING
        - RESOURCE_ACTIVITY_MIGRATING
      type: string
    ResourceInfo:
      description: ResourceInfo is a resource everywhere.
      properties:
        group:
          type: string
        nodes:
          items:
            $ref: '#/components/schemas/ResourceOnNode'
          type: array
        operations:
          $ref: '#/components/schemas/Operations'
        resource:
          $ref: '#/components/schemas/Resource'
      type: object
    ResourceLogRequest:
      properties:
        group:
          type: string
        resource:
          type: string
      type: object
    ResourceLogResponse:
      properties:
        text:
          description: Without control characters and secrets.
          type: string
      type: object
    ResourceOnNode:
      description: ResourceOnNode is a resource on one node.
      properties:
        node:
          type: string
        promoted:
          description: 'Of a promotable resource: this copy leads.'
          type: boolean
        status:
          $ref: '#/components/schemas/ResourceStatus'
        want:
          $ref: '#/components/schemas/Want'
          description: What is wanted of it there.
      type: object
    ResourceOnNodeName:
      properties:
        group:
          type: string
        node:
          type: string
        resource:
          type: string
      type: object
    ResourceState:
      description: ResourceState is what an agent has found out.
      enum:
        - RESOURCE_STATE_UNSPECIFIED
        - RESOURCE_STATE_UNKNOWN
        - RESOURCE_STATE_OFFLINE
        - RESOURCE_STATE_ONLINE
        - RESOURCE_STATE_FAULTED
      type: string
    ResourceStatus:
      description: ResourceStatus is a resource on one node, as its agent reported it.
      properties:
        account:
          description: 'The account that it would run as on this node, by that drill: "postgres has uid 104".'
          type: string
        activity:
          $ref: '#/components/schemas/ResourceActivity'
        adminWait:
          $ref: '#/components/schemas/AdminWait'
          description: 'It waits for an administrator (manage_faults NONE): why. 0: it does not.'
        attributes:
          additionalProperties:
            type: string
          description: 'The attributes with which it runs, all of them, where they differ from those that it has in the configuration by now: these count until it is offline. Empty: there is no difference.'
          type: object
        bid:
          $ref: '#/components/schemas/Bid'
          description: 'Of a resource of type Leader: how fit this node is to lead. Unset: not known.'
        changedMs:
          description: Time of the last change of state, Unix milliseconds.
          format: int64
          type: string
        confidence:
          description: 'Confidence of the last monitor that it is online, in percent; 0: not told.'
          type: integer
        copies:
          $ref: '#/components/schemas/CopyFacts'
          description: These two are set only while it is online.
        copying:
          description: Another copy of one of them is catching up. A stop of the node waits for that.
          type: boolean
        disks:
          additionalProperties:
            type: string
          description: What stands at the paths of a guest's disks on this node, by that drill. Only compare the values between nodes.
          type: object
        formats:
          $ref: '#/components/schemas/DataFormats'
        info:
          additionalProperties:
            type: string
          description: What its info entry point last said, by name; at most 4 KiB.
          type: object
        intentional:
          description: 'It went offline as intended by somebody outside (its type has intentional_offline): no fault.'
          type: boolean
        message:
          description: 'Why it is in this state, for people: "process 812 was killed by signal 9".'
          type: string
        messageParts:
          $ref: '#/components/schemas/MessageParts'
          description: Set with message, except by older releases.
        migrationObstacle:
          $ref: '#/components/schemas/MigrationObstacle'
          description: Set if unready concerns only migrations.
        monitorAverageMs:
          description: 'How long its monitors take there, in milliseconds: on average lately, and the longest that has ended in time since the node''s clusterd was started. Changes are told after 10 minutes, and only those of half and more.'
          type: integer
        monitorLongestMs:
          type: integer
        monitorTimedOut:
          description: The last monitor timed out.
          type: boolean
        monitorUnsure:
          description: 'It was online, and its last monitors, two at least, could not tell whether it still is: their program is gone, say. That is no fault.'
          type: boolean
        restarts:
          description: Restarts in place within the current conf_interval.
          type: integer
        soleCopies:
          description: 'The shared volumes whose only complete copy is on this node''s own disks: "data/db, data/log". Empty: none. It is cut at 1 KiB; copies has the whole list.'
          type: string
        space:
          $ref: '#/components/schemas/FileSpace'
        startFailed:
          description: A start has failed, and onlineRetryLimit has allowed another.
          type: boolean
        state:
          $ref: '#/components/schemas/ResourceState'
        transit:
          $ref: '#/components/schemas/Transit'
          description: What the node has of it around a live migration.
        unableToOffline:
          description: 'Clean failed: something of it may still run. Blocks the group until it is gone.'
          type: boolean
        undrilled:
          description: The node has yet to end its first drill since it has started, or since the attributes have changed.
          type: boolean
        unready:
          description: 'What the node lacks for it, by the drill that the node runs by itself; empty: nothing that is known.'
          type: string
        untouched:
          description: 'Of UNKNOWN: no monitor has been able to tell anything since the node came, and nothing was started. So no attributes are in force, and corrected ones count at once.'
          type: boolean
        verdict:
          $ref: '#/components/schemas/Verdict'
          description: 'Set with FAULTED: what the fault means beyond itself.'
        warning:
          description: 'What its monitor warns of while it is online: a guest is emulated, say.'
          type: string
      type: object
    ResourceType:
      description: 'ResourceType is a kind of resource: the agent behind it, its attributes and limits.'
      properties:
        argList:
          description: 'Attributes passed to a script agent, in this order. Empty: all, in the order of attributes.'
          items:
            type: string
          type: array
        attributes:
          description: The attributes that its resources can set.
          items:
            $ref: '#/components/schemas/Attribute'
          type: array
        bundled:
          description: Part of Holdfast; can't be changed or removed.
          type: boolean
        description:
          description: What it is for.
          type: string
        faultPropagation:
          description: A fault takes parents down and may fault the group.
          type: boolean
        handOver:
          description: 'Of bundled types with migrate: a resource arrives paused, and runs there only when the cluster''s log says so.'
          type: boolean
        intentionalOffline:
          description: 'Monitor may say that the resource was taken offline on purpose: that is no fault.'
          type: boolean
        limits:
          $ref: '#/components/schemas/Limits'
          description: Defaults for its resources.
        migrate:
          description: Its resources can be moved to another node while they run, by migrate of a script agent, or migrate_to and migrate_from of an OCF agent.
          type: boolean
        name:
          description: The name that resources use.
          type: string
        numThreads:
          description: Calls of this type that run at once on a node. Unset, bundled types have 100 and those that run programs the default.
          type: integer
        ocf:
          $ref: '#/components/schemas/OcfAgent'
          description: Only one field of the choice "agent" is set.
        operations:
          $ref: '#/components/schemas/Operations'
        privateIf:
          description: 'Exceptions to shared_data, by attribute: "FSType=tmpfs", or "MountOpt=ro" if ro is one of several words separated by commas.'
          items:
            type: string
          type: array
        promotable:
          description: Its resources start as followers, and a resource of type Leader promotes one of them.
          type: boolean
        script:
          $ref: '#/components/schemas/ScriptAgent'
          description: Only one field of the choice "agent" is set.
        scriptPriority:
          description: Nice value of its scripts.
          type: integer
        sharedData:
          description: 'Its resources write data that other nodes can reach, such as a file system on a shared disk: a group with one that loses its node does not start elsewhere on the word of the clock alone (takeover).'
          type: boolean
        supportedActions:
          description: Actions that resources of the type know.
          items:
            type: string
          type: array
        systemd:
          $ref: '#/components/schemas/SystemdAgent'
          description: Only one field of the choice "agent" is set.
      type: object
    RestartServiceRequest:
      description: RestartServiceRequest stops a service, clears its faults and starts it.
      properties:
        name:
          type: string
      type: object
    RestoreBackupRequest:
      description: RestoreBackupRequest makes a second service from a backup, with space from the pool. It overwrites nothing.
      properties:
        address:
          description: With its prefix length.
          type: string
        backup:
          description: Its identity.
          type: string
        name:
          description: The service whose backup it is.
          type: string
        newName:
          type: string
        nodes:
          description: 'Those that may run it. Empty: those of the original.'
          items:
            type: string
          type: array
      type: object
    RestoreServiceRequest:
      description: RestoreServiceRequest takes a service's data back to a snapshot. The state before stays as another one.
      properties:
        name:
          type: string
        snapshot:
          type: string
      type: object
    RestoreSnapshotsRequest:
      properties:
        dryRun:
          description: Only check, and return the risks.
          type: boolean
        force:
          description: Cut off who uses the sources, and accept snapshots with fewer copies than their sources.
          type: boolean
        group:
          type: string
        noUndo:
          description: Take no snapshots of the state before.
          type: boolean
        snapshots:
          items:
            type: string
          type: array
      type: object
    RestoreSnapshotsResponse:
      properties:
        bytes:
          description: Bytes to copy, at most.
          format: int64
          type: string
        replicated:
          description: Sources that are replicated. They can't be used until their copy has ended.
          items:
            type: string
          type: array
        risks:
          description: What force accepts.
          items:
            type: string
          type: array
        sources:
          items:
            type: string
          type: array
        undo:
          description: Snapshots of the state before.
          items:
            type: string
          type: array
      type: object
    ResumeReplicaRequest:
      properties:
        group:
          type: string
        replica:
          type: string
        site:
          type: string
      type: object
    ResumeReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    ResyncReplicaRequest:
      properties:
        dryRun:
          type: boolean
        force:
          description: Accept the risks.
          type: boolean
        group:
          type: string
        replica:
          type: string
      type: object
    ResyncReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
        risks:
          description: What a person has to accept.
          items:
            type: string
          type: array
      type: object
    RetireNodeRequest:
      description: RetireNodeRequest moves a node's groups away, lets it leave, and removes it. The result is a ListOperationsResponse.
      properties:
        node:
          type: string
      type: object
    Risk:
      description: Risk is a harm that an operation may do. Consent covers its code, object and facts, and not its wording.
      properties:
        code:
          description: Stable, such as "writes-lost".
          type: string
        facts:
          additionalProperties:
            type: string
          type: object
        message:
          type: string
        object:
          type: string
      type: object
    Role:
      description: Role is what a user may do.
      enum:
        - ROLE_UNSPECIFIED
        - ROLE_GUEST
        - ROLE_OPERATOR
        - ROLE_ADMINISTRATOR
      type: string
    RollbackRequest:
      properties:
        baseRevision:
          description: As in ApplyRequest.
          format: uint64
          type: string
        dryRun:
          type: boolean
        revision:
          format: uint64
          type: string
      type: object
    Rotatable:
      enum:
        - ROTATABLE_UNSPECIFIED
        - ROTATABLE_HEARTBEAT_KEY
        - ROTATABLE_AUTHORITY
        - ROTATABLE_CERTIFICATES
        - ROTATABLE_SITE_KEY
      type: string
    RotateAllRequest:
      description: RotateAllRequest removes stolen nodes, and replaces every secret that they had.
      properties:
        offlineAuthority:
          contentEncoding: base64
          description: As in RotateRequest. The caller answers the nodes' requests with ClusterService.Certify meanwhile.
          type: string
        stolen:
          items:
            type: string
          type: array
        timeout:
          description: 'For each step. Unset: a minute.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    RotateRequest:
      properties:
        offlineAuthority:
          contentEncoding: base64
          description: 'The certificate (DER) of an authority whose key the caller keeps: the present one for the nodes'' certificates, or the next one. The caller answers each NodeSecurity.certificate_request with Certify.'
          type: string
        what:
          $ref: '#/components/schemas/Rotatable'
      type: object
    RotateResponse:
      properties: {}
      type: object
    RotateSiteKeyRequest:
      properties:
        group:
          type: string
      type: object
    RotateSiteKeyResponse:
      properties:
        untold:
          description: 'For each site that still accepts the old key: why. The group keeps telling them.'
          items:
            type: string
          type: array
      type: object
    RotateVolumeKeyRequest:
      properties:
        force:
          description: Although a node that needs the key fails to use the new ways.
          type: boolean
        recoveryKey:
          description: Needed if no other way works.
          type: string
        unlock:
          description: 'The ways from now on. Empty: the same ones. "cluster" gets a new key.'
          items:
            type: string
          type: array
        volume:
          type: string
      type: object
    RotateVolumeKeyResponse:
      properties:
        notes:
          description: Where the old wrappings still are.
          items:
            type: string
          type: array
        volume:
          $ref: '#/components/schemas/VolumeKeyInfo'
      type: object
    RotationInfo:
      properties:
        generation:
          format: uint64
          type: string
        progress:
          description: 'Empty: none is under way; else how far it is and whom it waits for.'
          type: string
      type: object
    Rule:
      description: Rule of a field.
      properties:
        default:
          description: What an unset field stands for, as it is written in YAML.
          type: string
        field:
          description: Its name in Veritas Cluster Server or Serviceguard, if it has one.
          type: string
        fixed:
          description: Can't be changed while the group runs.
          type: boolean
        least:
          description: Least value of a duration, as it is written in YAML, where seconds are too coarse.
          type: string
        max:
          format: int64
          type: string
        min:
          description: 'Least and greatest value, each of a map''s values; of durations in seconds. Both 0: not bounded beyond the type.'
          format: int64
          type: string
        most:
          description: Most entries of a list or a map.
          type: integer
        names:
          description: 'It names objects of this kind, for validation and completion: node, group, type, resource.'
          type: string
        section:
          description: 'Where the rule comes from: section of the specification.'
          type: string
        words:
          description: Words that a string, or each of a list of them, may be.
          items:
            type: string
          type: array
        zero:
          description: 'With min or least: 0 is allowed, too.'
          type: boolean
      type: object
    Run:
      description: Run is the plan of an operation, and how far it has got.
      properties:
        cancelAsked:
          type: boolean
        digest:
          description: Stands for the request and its risks.
          type: string
        endedMs:
          format: int64
          type: string
        errorCode:
          description: Of a failure, as in ErrorDetail.
          type: string
        errorTags:
          description: As in docs/formats/error-tags.md.
          type: integer
        faults:
          description: The parts of a failure, one line each.
          items:
            type: string
          type: array
        id:
          description: Empty in a plan.
          type: string
        kind:
          description: Stable, such as "site-takeover".
          type: string
        lock:
          description: 'What it has for itself until it ends, such as "service/shop". Empty: nothing.'
          type: string
        message:
          description: How it has ended.
          type: string
        nextStep:
          type: string
        node:
          description: The node that carries it out.
          type: string
        notes:
          description: 'Sentences for people: in a plan what it has found, and in a run what its steps have said.'
          items:
            type: string
          type: array
        progress:
          $ref: '#/components/schemas/RunProgress'
        result:
          additionalProperties: true
          description: What the plan has found, or the run has made. Only administrators and its user get it.
          properties:
            '@type':
              type: string
          type: object
        risks:
          items:
            $ref: '#/components/schemas/Risk'
          type: array
        startedMs:
          description: Unix milliseconds.
          format: int64
          type: string
        state:
          $ref: '#/components/schemas/Run.State'
        steps:
          items:
            $ref: '#/components/schemas/RunStep'
          type: array
        title:
          description: What it does, for people.
          type: string
        user:
          description: Who has begun it.
          type: string
      type: object
    Run.State:
      enum:
        - STATE_UNSPECIFIED
        - STATE_PLANNED
        - STATE_RUNNING
        - STATE_WAITING
        - STATE_DONE
        - STATE_FAILED
        - STATE_CANCELLED
      type: string
    RunBackupRequest:
      description: RunBackupRequest takes a turn of a service's schedule now.
      properties:
        drill:
          description: Only drill the newest backup.
          type: boolean
        name:
          type: string
      type: object
    RunCaller:
      description: RunCaller is in whose name, and with whose rights, the steps of a run are taken.
      properties:
        atMost:
          $ref: '#/components/schemas/Role'
          description: The limit for callers of another site.
        from:
          type: string
        trusted:
          description: Root, or a node.
          type: boolean
        user:
          type: string
        who:
          type: string
      type: object
    RunPlanRequest:
      properties:
        dryRun:
          description: Only check, and list the steps.
          type: boolean
        plan:
          $ref: '#/components/schemas/SitePlan'
        toSite:
          type: string
      type: object
    RunPlanResponse:
      properties:
        run:
          $ref: '#/components/schemas/PlanRun'
      type: object
    RunProgress:
      description: RunProgress is what a run does or waits for now.
      properties:
        done:
          description: 'Bytes. Total 0: not known.'
          format: int64
          type: string
        text:
          type: string
        total:
          format: int64
          type: string
      type: object
    RunRecord:
      description: RunRecord is how a run is stored (docs/formats/operations.md). No call returns it.
      properties:
        attempt:
          description: Rises whenever a daemon resumes the run. An earlier attempt may record nothing more.
          type: integer
        caller:
          $ref: '#/components/schemas/RunCaller'
        format:
          type: integer
        lock:
          description: 'No two runs with the same lock go on at a time. Empty: none.'
          type: string
        memory:
          additionalProperties:
            type: string
          description: What a later plan could not find out any more.
          type: object
        request:
          additionalProperties: true
          description: Dropped when the run ends, since it may have secrets.
          properties:
            '@type':
              type: string
          type: object
        revision:
          description: Rises by one with each change.
          format: uint64
          type: string
        run:
          $ref: '#/components/schemas/Run'
      type: object
    RunResponse:
      properties:
        run:
          $ref: '#/components/schemas/Run'
      type: object
    RunStep:
      properties:
        name:
          description: The same in each plan of one request.
          type: string
        state:
          $ref: '#/components/schemas/Run.State'
        title:
          type: string
      type: object
    RunVolumeSetRequest:
      properties:
        force:
          description: 'Of a stop: although they are in use.'
          type: boolean
        set:
          description: GROUP/SET
          type: string
        stop:
          description: Stop its volumes; else start them. All or none.
          type: boolean
      type: object
    RunVolumeSetResponse:
      properties:
        volumes:
          items:
            $ref: '#/components/schemas/VolumeInfo'
          type: array
      type: object
    ScheduleInfo:
      properties:
        at:
          description: As in SetScheduleRequest.
          type: string
        every:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        failure:
          description: Why the last try has failed.
          type: string
        group:
          type: string
        keep:
          type: integer
        last:
          format: date-time
          type: string
        name:
          type: string
        sources:
          $ref: '#/components/schemas/SnapshotSources'
        timeZone:
          type: string
      type: object
    ScriptAgent:
      description: ScriptAgent is a directory with one program per entry point, of VCS's convention (exit codes 100 to 110 of monitor; arguments as name, count, values).
      properties:
        bareValues:
          description: Pass bare values in the order of arg_list, as agents before version 50 expect.
          type: boolean
        directory:
          description: Absolute; the same on every node.
          type: string
      type: object
    ScrubInfo:
      properties:
        due:
          format: date-time
          type: string
        every:
          description: Both are unset without a schedule.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        last:
          description: 'When a scrub has last reached its end. Unset: never.'
          format: date-time
          type: string
      type: object
    ScrubVolumeRequest:
      properties:
        volume:
          type: string
      type: object
    ScrubVolumeResponse:
      properties: {}
      type: object
    Sealing:
      description: Sealing says how to encrypt the authority that signs certificates.
      properties:
        iterations:
          type: integer
        key:
          contentEncoding: base64
          description: 32 bytes, made from a passphrase by PBKDF2 with HMAC-SHA-256.
          type: string
        salt:
          contentEncoding: base64
          description: What it was made with; stands in the backup.
          type: string
      type: object
    SecurityRequest:
      properties: {}
      type: object
    SecurityResponse:
      properties:
        authority:
          $ref: '#/components/schemas/RotationInfo'
        authorityEndsMs:
          format: int64
          type: string
        authorityFingerprint:
          description: SHA-256 of the authority's public key.
          type: string
        credentials:
          items:
            $ref: '#/components/schemas/Credential'
          type: array
        heartbeatKey:
          $ref: '#/components/schemas/RotationInfo'
        lineage:
          type: string
        nodes:
          items:
            $ref: '#/components/schemas/NodeSecurity'
          type: array
        protocol:
          description: Version of the protocol between nodes that is spoken.
          type: integer
        siteKey:
          $ref: '#/components/schemas/RotationInfo'
          description: 'Unset: the cluster has no key towards other sites.'
        source:
          $ref: '#/components/schemas/Source'
      type: object
    SeedClusterRequest:
      properties: {}
      type: object
    SeedClusterResponse:
      properties: {}
      type: object
    SendMessageRequest:
      properties:
        application:
          type: string
        body:
          contentEncoding: base64
          type: string
        freeze:
          description: The Secondary applies nothing beyond the message until it is unfrozen.
          type: boolean
        freezeTimeout:
          description: 'From the delivery on. Unset: ten minutes. 0: no limit.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        group:
          type: string
        label:
          description: 'Without freeze the Secondary takes snapshots VOLUME.LABEL at the message. Empty: the application and the time.'
          type: string
        noSnapshot:
          type: boolean
        replica:
          type: string
        site:
          description: 'Empty: all Secondaries.'
          type: string
      type: object
    SendMessageResponse:
      properties:
        label:
          description: 'Empty: no snapshots are taken.'
          type: string
        position:
          format: int64
          type: string
      type: object
    Service:
      description: Service says what a service should be. What it leaves out stays as it is, or gets its default.
      properties:
        address:
          description: For clients, with its prefix length.
          type: string
        copies:
          description: How many of its nodes keep a copy of its data.
          type: integer
        dir:
          description: Where its data are mounted or kept.
          type: string
        disks:
          description: Empty disks that it may take when it needs room, as NODE:PATH.
          items:
            type: string
          type: array
        growLimit:
          description: 'It grows by itself up to this size. "off": it does not.'
          type: string
        name:
          type: string
        nodes:
          description: Those that may run it.
          items:
            type: string
          type: array
        parameters:
          additionalProperties:
            type: string
          description: Those of the recipe.
          type: object
        recipe:
          type: string
        schedules:
          description: Of snapshots.
          items:
            $ref: '#/components/schemas/ServiceSchedule'
          type: array
        sites:
          description: The other site that can run it. A service has at most one.
          items:
            $ref: '#/components/schemas/ServiceSite'
          type: array
        size:
          description: Of its data, such as 100G. It never shrinks.
          type: string
        unlock:
          description: 'Its data are encrypted, and these unlock them: cluster, or the names of key commands. Only a new service takes it.'
          items:
            type: string
          type: array
      type: object
    ServiceBackups:
      description: ServiceBackups is a schedule with the results that its turns have recorded.
      properties:
        at:
          description: 'The time of day, as HH:MM, and its zone. Empty: UTC.'
          type: string
        credentialsFile:
          type: string
        drill:
          type: string
        drillDays:
          description: 'Between two drills. 0: there are none.'
          type: integer
        drillFailure:
          description: Of a later drill.
          type: string
        drillOld:
          description: None has run lately.
          type: boolean
        drilled:
          description: When a drill has last passed, and what it has found in which time.
          format: date-time
          type: string
        failure:
          description: 'Of the last turn. Empty: it had none.'
          type: string
        keep:
          description: 'Empty: it does not prune.'
          type: string
        keyFile:
          description: Where the nodes have them. Their content never leaves a node.
          type: string
        newest:
          description: 'The moment of the newest backup against which nothing is known. Unset: there is none.'
          format: date-time
          type: string
        old:
          description: That backup is too old.
          type: boolean
        progress:
          description: 'Of the backup or drill under way. Empty: there is none. Unset: that is not known.'
          type: string
        proven:
          description: By these results it can be restored. List says whether the repository agrees.
          type: boolean
        repository:
          type: string
        served:
          description: A node serves its disk group. Otherwise it gets no backup.
          type: boolean
        timeZone:
          type: string
      type: object
    ServiceChanges:
      description: ServiceChanges is the result of each operation on a service, and of its plan.
      properties:
        changed:
          description: 'False: all was as it should be.'
          type: boolean
        changes:
          description: The steps, for people.
          items:
            type: string
          type: array
        interrupts:
          description: Clients are interrupted.
          type: boolean
        service:
          type: string
        snapshot:
          description: The snapshot that was taken, or that has the state before.
          type: string
      type: object
    ServiceCheck:
      properties:
        node:
          description: 'Empty: it is about all of them.'
          type: string
        result:
          $ref: '#/components/schemas/ServiceCheck.Result'
        text:
          type: string
      type: object
    ServiceCheck.Result:
      enum:
        - RESULT_UNSPECIFIED
        - RESULT_OK
        - RESULT_WARNING
        - RESULT_FAILED
      type: string
    ServiceInfo:
      properties:
        address:
          description: 'With its prefix length. Empty: none.'
          type: string
        copies:
          description: The nodes that have a complete copy of it.
          items:
            type: string
          type: array
        encryption:
          $ref: '#/components/schemas/VolumeEncryption'
          description: 'Of its mirror. Unset: it is not encrypted, or that is not known.'
        groups:
          items:
            type: string
          type: array
        name:
          type: string
        node:
          type: string
        nodes:
          items:
            type: string
          type: array
        otherSites:
          description: The other sites that can run it.
          items:
            type: string
          type: array
        promises:
          description: Only in a list, and only if they were asked for.
          items:
            $ref: '#/components/schemas/Promise'
          type: array
        recipe:
          type: string
        size:
          description: 'Bytes of its mirror. 0: it has none, or that is not known.'
          format: int64
          type: string
        snapshotMs:
          description: 'When its newest snapshot that is not known to be broken was taken, in Unix milliseconds. 0: there is none.'
          format: int64
          type: string
        space:
          $ref: '#/components/schemas/FileSpace'
          description: Of its file system, while that is mounted.
        state:
          $ref: '#/components/schemas/GroupState'
          description: Of its main group.
        storage:
          $ref: '#/components/schemas/RecipeStorage'
          description: 'Where its data are. Unset: it has none.'
        troubles:
          description: What is wrong with its groups, the worst first.
          items:
            type: string
          type: array
        wantedCopies:
          description: 'How many nodes should have a copy of its mirror. 0: as for size.'
          type: integer
      type: object
    ServiceOrigin:
      description: ServiceOrigin says how the service of a group was made.
      properties:
        clientPorts:
          description: Ports that must be open for its clients, such as 80/tcp or 8000-8010/udp. Each node checks its firewalld.
          items:
            type: string
          type: array
        growLimit:
          description: 'Its data grow by themselves up to this size, such as 500G. Empty: they do not.'
          type: string
        name:
          description: The service. Its main group has the same name, and only that has the other keys.
          type: string
        parameters:
          additionalProperties:
            type: string
          description: What the recipe was given.
          type: object
        peerPorts:
          description: Ports that must be open between the first links of its nodes.
          items:
            type: string
          type: array
        ports:
          description: TCP ports that it needs on each of its nodes.
          items:
            type: integer
          type: array
        recipe:
          description: The recipe that has made it.
          type: string
        recipeDigest:
          description: 'Stands for the recipe as it was. Empty: not known.'
          type: string
      type: object
    ServiceOriginal:
      description: ServiceOriginal is what a site must fit to stand by for a service.
      properties:
        address:
          description: Both sites may have the same one.
          type: string
        logSize:
          description: Bytes that the replica's log needs beside the data.
          format: int64
          type: string
        recipeDigest:
          type: string
        users:
          additionalProperties:
            type: string
          description: '"UID:GID" by name.'
          type: object
        version:
          description: 'The major version of its data. Empty: its recipe knows none.'
          type: string
      type: object
    ServicePause:
      description: ServicePause lasts from the order to stop on one node until the service is found online on the other.
      properties:
        from:
          type: string
        pause:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        to:
          type: string
      type: object
    ServiceRun:
      description: ServiceRun is a plan, and how far it has got.
      properties:
        action:
          description: '"create", "test" or "delete".'
          type: string
        checks:
          items:
            $ref: '#/components/schemas/ServiceCheck'
          type: array
        client:
          description: The line that a client needs. Only administrators get a password in it, and only from GetRun.
          type: string
        command:
          description: The command that does the same.
          type: string
        documents:
          description: The groups that it applies, in YAML.
          type: string
        endedMs:
          format: int64
          type: string
        id:
          description: Empty in a dry run.
          type: string
        message:
          description: How it has ended, for people.
          type: string
        pauses:
          description: 'Of a test: the switch and the switch back.'
          items:
            $ref: '#/components/schemas/ServicePause'
          type: array
        questions:
          description: What it erases or stops, one sentence each. Somebody must agree to them.
          items:
            type: string
          type: array
        service:
          type: string
        standby:
          $ref: '#/components/schemas/Group'
          description: 'Of a dry run with an original: the main group that this site would need.'
        startedMs:
          format: int64
          type: string
        state:
          $ref: '#/components/schemas/ServiceRun.State'
        steps:
          description: Empty if a check has failed.
          items:
            $ref: '#/components/schemas/ServiceStep'
          type: array
        unlock:
          description: 'Of a creation: as in its request. An older release, which would not encrypt, leaves it out.'
          items:
            type: string
          type: array
        user:
          description: Who has begun it, and when, in Unix milliseconds.
          type: string
      type: object
    ServiceRun.State:
      enum:
        - STATE_UNSPECIFIED
        - STATE_PLANNED
        - STATE_REFUSED
        - STATE_RUNNING
        - STATE_DONE
        - STATE_FAILED
        - STATE_CANCELLED
      type: string
    ServiceRunResponse:
      properties:
        run:
          $ref: '#/components/schemas/ServiceRun'
      type: object
    ServiceSchedule:
      description: ServiceSchedule takes snapshots, and deletes the oldest.
      properties:
        at:
          description: The time of day, as HH:MM. It needs an interval of whole days.
          type: string
        every:
          description: 'Unset: a day.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        keep:
          description: How many snapshots stay.
          type: integer
        name:
          type: string
        timeZone:
          description: 'Of that time, such as Europe/Berlin. Empty: UTC.'
          type: string
      type: object
    ServiceSite:
      description: ServiceSite is another cluster that keeps a copy of a service's data, and can run it.
      properties:
        address:
          description: 'For clients, while it runs there. Empty: the same as here.'
          type: string
        automatic:
          description: 'Each site takes over by itself when the other is lost. That needs an arbiter. Unset: as before, or false.'
          type: boolean
        disks:
          description: Empty disks there, as NODE:PATH. Without any, the room comes from that site's pool.
          items:
            type: string
          type: array
        name:
          type: string
        nodes:
          description: Those that may run it there, beside the nodes of the disks.
          items:
            type: string
          type: array
      type: object
    ServiceStep:
      properties:
        commands:
          description: What does the same by hand, each behind a prompt such as "n1# ". One may have several lines.
          items:
            type: string
          type: array
        done:
          description: 'Bytes. Total 0: not known.'
          format: int64
          type: string
        progress:
          description: What it does or waits for now.
          type: string
        state:
          $ref: '#/components/schemas/ServiceStep.State'
        title:
          type: string
        total:
          format: int64
          type: string
      type: object
    ServiceStep.State:
      enum:
        - STATE_UNSPECIFIED
        - STATE_WAITING
        - STATE_RUNNING
        - STATE_DONE
        - STATE_FAILED
      type: string
    SetCacheRequest:
      properties:
        group:
          type: string
        limit:
          description: As in CreateCacheRequest.
          format: int64
          type: string
        name:
          type: string
      type: object
    SetCacheResponse:
      properties: {}
      type: object
    SetClusterAddressesRequest:
      properties:
        addresses:
          description: 'HOST or HOST:PORT of each node. Empty, for this site: the addresses of its nodes'' links.'
          items:
            type: string
          type: array
        name:
          description: 'Another site. Empty: this one, which tells the others.'
          type: string
      type: object
    SetClusterAddressesResponse:
      properties: {}
      type: object
    SetClusterRequest:
      description: SetClusterRequest changes what it names. A duration of 0 or a count of 0 takes the setting back to its default.
      properties:
        baseRevision:
          description: 'Refused unless this is the present one; 0: any.'
          format: uint64
          type: string
        engineDownLimit:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        heartbeat:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        peerinact:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        peerinactAuto:
          description: peerinact is chosen by the cluster.
          type: boolean
        peertrouble:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        preferredFencing:
          $ref: '#/components/schemas/PreferredFencing'
          description: NONE takes it back to none.
        preferredFencingDelay:
          description: Here 0 is a value; a negative one takes it back to its default.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        preferredSite:
          description: 'Empty text: no site.'
          type: string
        seedNodes:
          type: integer
      type: object
    SetClusterResponse:
      properties:
        changes:
          items:
            $ref: '#/components/schemas/Change'
          type: array
        configRevision:
          format: uint64
          type: string
        notes:
          items:
            $ref: '#/components/schemas/Fault'
          type: array
      type: object
    SetClusterRoleRequest:
      properties:
        name:
          type: string
        role:
          $ref: '#/components/schemas/Role'
      type: object
    SetClusterRoleResponse:
      properties: {}
      type: object
    SetDiskGroupRequest:
      properties:
        evacuateFailing:
          description: Copy data away from failing disks without a command.
          type: boolean
        level:
          description: 'Raise the level to this; 0: leave it.'
          type: integer
        name:
          type: string
        noAutoimport:
          description: Do not import it by itself when the machine starts.
          type: boolean
        siteConsistent:
          description: Take the copies at a site out of service together, and bring them back together.
          type: boolean
      type: object
    SetDiskGroupResponse:
      properties:
        group:
          $ref: '#/components/schemas/DiskGroupInfo'
      type: object
    SetDiskRequest:
      properties:
        disk:
          type: string
        domains:
          description: '"host=n1"; replaces all. One empty string: none.'
          items:
            type: string
          type: array
        failing:
          description: 'Only false can be asked for: the disk was looked at.'
          type: boolean
        group:
          type: string
        newName:
          type: string
        reserve:
          type: boolean
        spare:
          type: boolean
        takeBack:
          description: What spares have taken over from it comes back.
          type: boolean
        tier:
          description: '"fast", "slow", or "auto": what the device says.'
          type: string
      type: object
    SetDiskResponse:
      properties:
        disk:
          $ref: '#/components/schemas/DiskInfo'
      type: object
    SetFSQuotaRequest:
      properties:
        directory:
          type: string
        fs:
          type: string
        group:
          type: string
        maxBytes:
          description: '0: no limit. Unset: as before.'
          format: uint64
          type: string
        maxFiles:
          format: uint64
          type: string
        user:
          description: One of these three. Users and groups go by name or number.
          type: string
      type: object
    SetGroupMaintenanceRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: where it runs.'
          type: string
        "on":
          type: boolean
      type: object
    SetGroupMaintenanceResponse:
      properties: {}
      type: object
    SetGroupSwitchingRequest:
      properties:
        group:
          type: string
        "on":
          type: boolean
        reason:
          description: Of switching it off.
          type: string
      type: object
    SetGroupSwitchingResponse:
      properties: {}
      type: object
    SetMasterRequest:
      properties:
        group:
          type: string
        node:
          type: string
      type: object
    SetMasterResponse:
      properties: {}
      type: object
    SetNodeAttributeRequest:
      properties:
        attribute:
          $ref: '#/components/schemas/NodeAttribute'
          description: An empty value removes it.
      type: object
    SetNodeAttributeResponse:
      properties: {}
      type: object
    SetNodeLoadRequest:
      properties:
        load:
          additionalProperties:
            format: int64
            type: string
          description: 'By dimension; what is not named is not measured any more. Empty: nothing is, what groups declare counts.'
          type: object
        node:
          type: string
        timeToLive:
          description: 'How long it counts unless it is said anew; unset: 10 minutes.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    SetNodeLoadResponse:
      properties: {}
      type: object
    SetPasswordRequest:
      properties:
        name:
          type: string
        password:
          description: '12 to 256 characters. Empty: the user has none from now on.'
          type: string
      type: object
    SetPasswordResponse:
      properties: {}
      type: object
    SetPathPolicyRequest:
      properties:
        disk:
          type: string
        policy:
          type: string
      type: object
    SetPathPolicyResponse:
      properties:
        disk:
          $ref: '#/components/schemas/MultipathDisk'
      type: object
    SetPathRequest:
      properties:
        device:
          type: string
        disabled:
          type: boolean
        force:
          description: Although no other path works.
          type: boolean
      type: object
    SetPathResponse:
      properties:
        disk:
          $ref: '#/components/schemas/MultipathDisk'
      type: object
    SetPlexRequest:
      properties:
        online:
          type: boolean
        plex:
          type: integer
        volume:
          type: string
      type: object
    SetPlexResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    SetPointPathsRequest:
      properties:
        force:
          description: 'Go on although nodes do not answer. Never: although one says that it does not find the disk there.'
          type: boolean
        path:
          description: 'Absolute path on every node that is not named in paths; empty: as it is.'
          type: string
        paths:
          additionalProperties:
            type: string
          description: 'By node name, also of nodes that are not there yet; an empty path: that node goes by path again. Others stay as they are.'
          type: object
        point:
          type: string
      type: object
    SetPointPathsResponse:
      properties:
        notAsked:
          description: Nodes that could not be asked, with force.
          items:
            type: string
          type: array
        point:
          $ref: '#/components/schemas/CoordinationPoint'
        unchanged:
          type: boolean
      type: object
    SetReplicaRequest:
      properties:
        group:
          type: string
        replica:
          type: string
        settings:
          $ref: '#/components/schemas/ReplicaSettings'
        site:
          description: 'Empty: all members, the Primary''s own for when it is a Secondary included.'
          type: string
      type: object
    SetReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    SetScheduleRequest:
      description: SetScheduleRequest asks for read-only, space-optimised snapshots. The first are taken at once.
      properties:
        at:
          description: The time of day, as HH:MM. It needs an interval of whole days.
          type: string
        cache:
          description: As in CreateSnapshotsRequest.
          type: string
        every:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        group:
          type: string
        keep:
          description: Snapshots of each source.
          type: integer
        name:
          type: string
        sources:
          $ref: '#/components/schemas/SnapshotSources'
        timeZone:
          description: 'Of that time, such as Europe/Berlin. Empty: UTC.'
          type: string
      type: object
    SetScheduleResponse:
      properties:
        snapshots:
          items:
            $ref: '#/components/schemas/SnapshotInfo'
          type: array
      type: object
    SetSignalRequest:
      properties:
        name:
          type: string
        node:
          description: 'Empty: the asked node.'
          type: string
        state:
          $ref: '#/components/schemas/SignalState'
          description: UP or DOWN, or value.
        timeToLive:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        value:
          description: 1 to 2147483647.
          format: int64
          type: string
      type: object
    SetSignalResponse:
      properties:
        node:
          type: string
      type: object
    SetSiteRequest:
      properties:
        addresses:
          description: 'As in SiteIdentity. Empty: as they are.'
          items:
            type: string
          type: array
        group:
          type: string
        listen:
          type: string
        site:
          description: 'Empty: this one.'
          type: string
      type: object
    SetSiteResponse:
      properties:
        notes:
          items:
            type: string
          type: array
        site:
          $ref: '#/components/schemas/SiteInfo'
      type: object
    SetTaskRequest:
      properties:
        abort:
          type: boolean
        id:
          type: string
        paused:
          type: boolean
        rate:
          description: 'Bytes per second; 0: what the load leaves.'
          format: int64
          type: string
      type: object
    SetTaskResponse:
      properties: {}
      type: object
    SetTierPolicyRequest:
      description: SetTierPolicyRequest leaves what is unset as it is. A new policy needs fast_limit.
      properties:
        clear:
          description: Remove the policy. The data stays where it is.
          type: boolean
        fastLimit:
          format: int64
          type: string
        halfLife:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        paused:
          type: boolean
        rate:
          format: int64
          type: string
        set:
          type: string
        volume:
          description: One of GROUP/VOLUME and GROUP/SET.
          type: string
        window:
          type: string
      type: object
    SetTierPolicyResponse:
      properties:
        tiers:
          $ref: '#/components/schemas/TiersInfo'
      type: object
    SetUserRequest:
      properties:
        add:
          description: Keep what the user may do beside what the request names.
          type: boolean
        user:
          $ref: '#/components/schemas/User'
      type: object
    SetUserResponse:
      properties:
        user:
          $ref: '#/components/schemas/User'
        warning:
          description: What the role allows beyond what its name says; may be empty.
          type: string
      type: object
    SetVolumeRequest:
      properties:
        bandwidth:
          format: int64
          type: string
        burst:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        comment:
          type: string
        copyRate:
          description: 'Bytes per second of background copies; 0: what the load leaves.'
          format: int64
          type: string
        dirtyLimit:
          description: As in VolumeInfo.
          format: int64
          type: string
        iops:
          description: As in VolumeLimits; they hold at once.
          format: int64
          type: string
        newName:
          type: string
        priority:
          type: string
        readOnly:
          type: boolean
        readPolicy:
          type: string
        scrubEvery:
          description: 'Time between scrubs. 0: no schedule.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        tags:
          additionalProperties:
            type: string
          description: An empty value removes the tag.
          type: object
        volume:
          type: string
      type: object
    SetVolumeResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    SetVolumeUserRequest:
      properties:
        knowsEncryption:
          description: The node decrypts the volumes that it uses. One that does not say so gets no encrypted volume.
          type: boolean
        remove:
          description: It uses the volume no longer.
          type: boolean
        takeFrom:
          description: As in AttachVolumeRequest.
          type: string
        user:
          $ref: '#/components/schemas/VolumeUser'
        volume:
          type: string
      type: object
    SetVolumeUserResponse:
      properties: {}
      type: object
    SetZoneRequest:
      properties:
        nodes:
          items:
            type: string
          type: array
        points:
          items:
            type: string
          type: array
        zone:
          description: 'Empty: their zone is not known any more.'
          type: string
      type: object
    SetZoneResponse:
      properties:
        changes:
          items:
            $ref: '#/components/schemas/Change'
          type: array
        configRevision:
          format: uint64
          type: string
        notes:
          items:
            $ref: '#/components/schemas/Fault'
          type: array
      type: object
    Severity:
      description: Severity of an event.
      enum:
        - SEVERITY_UNSPECIFIED
        - SEVERITY_INFORMATION
        - SEVERITY_WARNING
        - SEVERITY_ERROR
        - SEVERITY_CRITICAL
      type: string
    ShareDisksRequest:
      properties:
        paths:
          items:
            type: string
          type: array
        stop:
          description: No longer.
          type: boolean
      type: object
    ShareDisksResponse:
      properties: {}
      type: object
    SharedGroup:
      description: SharedGroup is a disk group of the cluster.
      properties:
        epoch:
          format: uint64
          type: string
        free:
          additionalProperties:
            format: int64
            type: string
          description: Bytes that no volume has, by the node of the disks.
          type: object
        id:
          type: string
        master:
          description: 'The node that serves its volumes. Empty: none.'
          type: string
        name:
          type: string
        schedules:
          items:
            $ref: '#/components/schemas/SharedSchedule'
          type: array
        volumes:
          items:
            $ref: '#/components/schemas/SharedVolume'
          type: array
      type: object
    SharedSchedule:
      description: SharedSchedule takes snapshots. Its fields are as in SetScheduleRequest.
      properties:
        at:
          type: string
        everySeconds:
          format: int64
          type: string
        keep:
          type: integer
        name:
          type: string
        timeZone:
          type: string
        volumes:
          items:
            type: string
          type: array
      type: object
    SharedVolume:
      properties:
        copies:
          additionalProperties:
            type: boolean
          description: 'The nodes whose disks have a copy. True: the records call it complete.'
          type: object
        device:
          description: Its block device on this node, if this is one of them.
          type: string
        encryption:
          $ref: '#/components/schemas/VolumeEncryption'
          description: As in VolumeInfo, without locked.
        name:
          type: string
        role:
          description: As in VolumeInfo.
          type: string
        size:
          format: int64
          type: string
        source:
          description: 'Of a snapshot: the volume that it shows, and when it was taken, in Unix milliseconds.'
          type: string
        tags:
          additionalProperties:
            type: string
          type: object
        takenMs:
          format: int64
          type: string
        users:
          items:
            $ref: '#/components/schemas/VolumeUser'
          type: array
      type: object
    ShowBackupsRequest:
      properties:
        group:
          description: The name of the service.
          type: string
      type: object
    ShowBackupsResponse:
      properties:
        node:
          description: The node that has answered. It reads the repository, and takes the operations.
          type: string
        runs:
          description: The operations on its backups that are kept, oldest first.
          items:
            $ref: '#/components/schemas/Run'
          type: array
        schedule:
          $ref: '#/components/schemas/ServiceBackups'
          description: 'Unset: it has none.'
      type: object
    ShowClusterRequest:
      properties: {}
      type: object
    ShowClusterResponse:
      properties:
        cluster:
          $ref: '#/components/schemas/Cluster'
        configRevision:
          format: uint64
          type: string
        effectiveEngineDownLimit:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        effectiveSeedNodes:
          type: integer
        effectiveTimers:
          $ref: '#/components/schemas/Timers'
          description: With defaults filled in.
        epoch:
          format: uint64
          type: string
        lease:
          description: Shares of peerinact.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        margin:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        members:
          items:
            type: string
          type: array
        paces:
          description: 'With peerinact: auto, what each member needs and why, the most restless one first.'
          items:
            $ref: '#/components/schemas/PaceInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
        stop:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        tolerates:
          description: Nodes whose loss at once the cluster survives.
          type: integer
      type: object
    ShowDiskGroupRequest:
      properties:
        name:
          type: string
        trees:
          description: Also describe how each volume is put together.
          type: boolean
      type: object
    ShowDiskGroupResponse:
      properties:
        disks:
          items:
            $ref: '#/components/schemas/DiskInfo'
          type: array
        group:
          $ref: '#/components/schemas/DiskGroupInfo'
        maps:
          description: What lies where on each disk, for drawings.
          items:
            $ref: '#/components/schemas/DiskMap'
          type: array
        trees:
          items:
            $ref: '#/components/schemas/VolumeTree'
          type: array
        volumes:
          items:
            $ref: '#/components/schemas/VolumeInfo'
          type: array
      type: object
    ShowFSRequest:
      properties:
        fs:
          type: string
      type: object
    ShowGroupRequest:
      properties:
        group:
          type: string
      type: object
    ShowGroupResponse:
      properties:
        configuration:
          $ref: '#/components/schemas/Group'
        group:
          $ref: '#/components/schemas/GroupInfo'
        resources:
          items:
            $ref: '#/components/schemas/ResourceInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ShowMapRequest:
      properties:
        target:
          description: 'The id or name of a part, a device, or a path in a file system. Empty: everything.'
          type: string
      type: object
    ShowMapResponse:
      properties:
        gaps:
          description: What the map lacks, and why.
          items:
            type: string
          type: array
        parts:
          description: These parts, all that need them, and all that they need.
          items:
            $ref: '#/components/schemas/MapPart'
          type: array
        source:
          $ref: '#/components/schemas/Source'
        targets:
          description: Ids of the parts that the target names.
          items:
            type: string
          type: array
      type: object
    ShowNodeRequest:
      properties:
        node:
          type: string
      type: object
    ShowNodeResponse:
      properties:
        groups:
          items:
            $ref: '#/components/schemas/GroupOnNodeEntry'
          type: array
        links:
          items:
            $ref: '#/components/schemas/LinkInfo'
          type: array
        node:
          $ref: '#/components/schemas/NodeInfo'
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ShowQuorumRequest:
      properties: {}
      type: object
    ShowQuorumResponse:
      properties:
        changing:
          description: Another set of points is wanted and not in use yet; it may be empty.
          type: boolean
        conditions:
          description: Those about quorum.
          items:
            $ref: '#/components/schemas/Condition'
          type: array
        jeopardy:
          description: Nodes whose next link failure is the loss of the node, in words.
          items:
            type: string
          type: array
        majority:
          type: integer
        members:
          items:
            type: string
          type: array
        points:
          items:
            $ref: '#/components/schemas/PointInfo'
          type: array
        preferredFencing:
          $ref: '#/components/schemas/PreferredFencing'
        preferredFencingMeans:
          description: What that does in an even split, in words.
          type: string
        register:
          description: 'Raft id of the points as a voter, new with every change of them; 0: there were never any.'
          format: uint64
          type: string
        source:
          $ref: '#/components/schemas/Source'
        survives:
          description: Which failures the cluster survives now; full sentences.
          items:
            type: string
          type: array
        voters:
          type: integer
        votes:
          description: 'They have a vote in the present view: the number of members is even.'
          type: boolean
        wanted:
          items:
            $ref: '#/components/schemas/CoordinationPoint'
          type: array
      type: object
    ShowReplicaRequest:
      properties:
        group:
          type: string
        replica:
          type: string
      type: object
    ShowReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    ShowResourceRequest:
      description: 'In requests about a resource the group may be left out: names of resources are unique in the cluster.'
      properties:
        group:
          type: string
        resource:
          type: string
      type: object
    ShowResourceResponse:
      properties:
        effectiveLimits:
          $ref: '#/components/schemas/Limits'
          description: With the defaults of its type filled in.
        resource:
          $ref: '#/components/schemas/ResourceInfo'
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ShowServiceRequest:
      properties:
        name:
          type: string
        password:
          description: Put the password into the client's line. Only administrators may.
          type: boolean
      type: object
    ShowServiceResponse:
      properties:
        client:
          description: The line that a client needs.
          type: string
        document:
          $ref: '#/components/schemas/Service'
          description: Applying it changes nothing.
        notes:
          description: What was changed by hand, and what is not known now.
          items:
            type: string
          type: array
        promises:
          items:
            $ref: '#/components/schemas/Promise'
          type: array
        service:
          $ref: '#/components/schemas/ServiceInfo'
        snapshots:
          description: Oldest first, by the names that operations on the service take.
          items:
            $ref: '#/components/schemas/SnapshotInfo'
          type: array
        source:
          $ref: '#/components/schemas/Source'
      type: object
    ShowTiersRequest:
      properties:
        fastLimit:
          description: Show what a policy with this limit would move.
          format: int64
          type: string
        set:
          type: string
        volume:
          description: One of GROUP/VOLUME and GROUP/SET. A volume that follows its set's policy stands for that set.
          type: string
      type: object
    ShowTiersResponse:
      properties:
        tiers:
          $ref: '#/components/schemas/TiersInfo'
      type: object
    ShowTypeRequest:
      properties:
        type:
          type: string
      type: object
    ShowTypeResponse:
      properties:
        effectiveLimits:
          $ref: '#/components/schemas/Limits'
          description: With the defaults that hold for all types filled in.
        source:
          $ref: '#/components/schemas/Source'
        type:
          $ref: '#/components/schemas/ResourceType'
      type: object
    ShowVolumeClusterRequest:
      properties: {}
      type: object
    ShowVolumeClusterResponse:
      properties:
        cluster:
          description: '32 hexadecimal digits; empty: this machine is in no cluster.'
          type: string
        epoch:
          format: uint64
          type: string
        groups:
          items:
            $ref: '#/components/schemas/SharedGroup'
          type: array
        node:
          description: This node.
          type: string
        nodes:
          description: Members of the view.
          items:
            type: string
          type: array
      type: object
    ShowVolumeRequest:
      properties:
        used:
          description: As in ListVolumesRequest.
          type: boolean
        volume:
          type: string
      type: object
    ShowVolumeResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    SignalInfo:
      description: SignalInfo is a signal on all nodes.
      properties:
        groups:
          description: Packages that need it.
          items:
            type: string
          type: array
        name:
          type: string
        nodes:
          items:
            $ref: '#/components/schemas/SignalOnNode'
          type: array
      type: object
    SignalOnNode:
      description: SignalOnNode is a signal on one node.
      properties:
        expired:
          description: It is older than that, so that it counts for unknown.
          type: boolean
        node:
          type: string
        setMs:
          format: int64
          type: string
        source:
          description: Who set it, and when by the clock of the node, Unix milliseconds.
          type: string
        state:
          $ref: '#/components/schemas/SignalState'
          description: Of a simple signal; UNKNOWN also when it is older than its time to live.
        timeToLive:
          description: 'Unset: it stays.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        value:
          description: 'Of an extended signal; 0: it is a simple one, or not set.'
          format: int64
          type: string
      type: object
    SignalState:
      description: SignalState of a simple signal.
      enum:
        - SIGNAL_STATE_UNSPECIFIED
        - SIGNAL_STATE_UNKNOWN
        - SIGNAL_STATE_UP
        - SIGNAL_STATE_DOWN
      type: string
    SilenceNodeRequest:
      properties:
        length:
          description: 1s to 1m; 0 waits until a silence has run out.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        node:
          type: string
      type: object
    SilenceNodeResponse:
      properties: {}
      type: object
    SimulateRequest:
      description: SimulateRequest has one or more steps, taken in order, each after the one before has settled.
      properties:
        steps:
          items:
            $ref: '#/components/schemas/SimulateStep'
          type: array
      type: object
    SimulateResponse:
      properties:
        groups:
          description: Where each group is in the end.
          items:
            $ref: '#/components/schemas/SimulatedGroup'
          type: array
        promises:
          description: 'If the only step is the loss of a zone of a live cluster: what survives it, as in the status.'
          items:
            $ref: '#/components/schemas/Promise'
          type: array
        remarks:
          description: What the verdict says beyond the moves of groups.
          items:
            type: string
          type: array
        siteLosses:
          description: What the loss of each cluster in a step fail_site means for the global groups that list it.
          items:
            $ref: '#/components/schemas/SiteLoss'
          type: array
        source:
          $ref: '#/components/schemas/Source'
        steps:
          items:
            $ref: '#/components/schemas/SimulatedStep'
          type: array
        verdict:
          description: One sentence.
          type: string
      type: object
    SimulateStep:
      properties:
        apply:
          $ref: '#/components/schemas/ApplyRequest'
          description: Documents that are applied. Only one field of the choice "step" is set.
        clear:
          $ref: '#/components/schemas/GroupOnNodeName'
          description: Its faults are cleared. Only one field of the choice "step" is set.
        enable:
          $ref: '#/components/schemas/EnableName'
          description: Only one field of the choice "step" is set.
        endMaintenance:
          $ref: '#/components/schemas/GroupName'
          description: Only one field of the choice "step" is set.
        evacuateNode:
          description: A node whose groups move away. Only one field of the choice "step" is set.
          type: string
        failNodes:
          $ref: '#/components/schemas/NodeNames'
          description: Nodes that fail at the same moment. Only one field of the choice "step" is set.
        failSite:
          description: A cluster that this one has joined, this cluster, or the site of some of its nodes. Only one field of the choice "step" is set.
          type: string
        fault:
          $ref: '#/components/schemas/ResourceOnNodeName'
          description: Only one field of the choice "step" is set.
        freeze:
          $ref: '#/components/schemas/FreezeName'
          description: Only one field of the choice "step" is set.
        joinNode:
          description: A node that comes back. Only one field of the choice "step" is set.
          type: string
        load:
          $ref: '#/components/schemas/SetNodeLoadRequest'
          description: Only one field of the choice "step" is set.
        maintenance:
          $ref: '#/components/schemas/GroupOnNodeName'
          description: Only one field of the choice "step" is set.
        migrate:
          $ref: '#/components/schemas/GroupOnNodeName'
          description: Only one field of the choice "step" is set.
        offline:
          $ref: '#/components/schemas/GroupOnNodeName'
          description: Only one field of the choice "step" is set.
        online:
          $ref: '#/components/schemas/GroupOnNodeName'
          description: Only one field of the choice "step" is set.
        stopNode:
          $ref: '#/components/schemas/StopNodeName'
          description: Only one field of the choice "step" is set.
        switch:
          $ref: '#/components/schemas/GroupOnNodeName'
          description: Only one field of the choice "step" is set.
        switching:
          $ref: '#/components/schemas/SwitchingName'
          description: Only one field of the choice "step" is set.
      type: object
    SimulatedGroup:
      properties:
        after:
          type: string
        before:
          description: 'Empty: nowhere. Of several instances: all nodes, separated by ", ".'
          type: string
        group:
          type: string
        loss:
          description: 'Of a leader group that has moved: what the new leader may lack; empty: nothing.'
          type: string
        nodesAfter:
          items:
            type: string
          type: array
        nodesBefore:
          description: before and after as lists.
          items:
            type: string
          type: array
        reason:
          description: Why it is nowhere, if it is.
          type: string
      type: object
    SimulatedStep:
      properties:
        decisions:
          items:
            $ref: '#/components/schemas/Decision'
          type: array
        moves:
          description: Groups that are elsewhere than before it.
          items:
            $ref: '#/components/schemas/SimulatedGroup'
          type: array
        note:
          description: 'Set when it could not happen, or ends everything: "there is no node n9".'
          type: string
        step:
          description: '"n1 fails"'
          type: string
      type: object
    SiteDrill:
      description: SiteDrill is one drill, and its report.
      properties:
        cancelAsked:
          description: A person has asked it to end.
          type: boolean
        configRevision:
          description: 'Of the configuration that it has tried. 0: not known.'
          format: uint64
          type: string
        endedMs:
          format: int64
          type: string
        group:
          type: string
        message:
          description: One sentence, once it has ended.
          type: string
        node:
          type: string
        number:
          description: Counts the drills of its site.
          format: uint64
          type: string
        replicas:
          items:
            $ref: '#/components/schemas/DrilledReplica'
          type: array
        scheduled:
          description: The group's siteDrillAt has begun it.
          type: boolean
        site:
          type: string
        startedMs:
          format: int64
          type: string
        state:
          description: '"running", "passed", "failed", or "cancelled" by a person or because the group itself came to the site.'
          type: string
        steps:
          description: In the order in which they ended.
          items:
            $ref: '#/components/schemas/DrillStep'
          type: array
      type: object
    SiteElection:
      description: SiteElection lets this site win after a provisional takeover. Its result is a SiteOutcome.
      properties:
        group:
          type: string
      type: object
    SiteFinding:
      description: SiteFinding speaks against an item of evidence for a takeover.
      properties:
        arguments:
          additionalProperties:
            $ref: '#/components/schemas/Argument'
          type: object
        code:
          description: Stable; docs/reference/conditions.md lists them.
          type: string
        evidence:
          description: The code of that item, and what the finding makes of it.
          type: string
        message:
          description: For a reader that does not know the code.
          type: string
        state:
          $ref: '#/components/schemas/Assurance'
      type: object
    SiteIdentity:
      description: SiteIdentity makes a site of a disk group. A group that is one already keeps its name.
      properties:
        addresses:
          description: 'HOST or HOST:PORT of all machines that may have the group. The port is 7949 unless given; data takes the next one. Empty: the nodes of a shared group''s cluster, else the name of the machine.'
          items:
            type: string
          type: array
        listen:
          description: 'HOST:PORT on which it listens. Empty: all interfaces, with the port of its first address.'
          type: string
        name:
          description: 'Empty: the name of the machine.'
          type: string
      type: object
    SiteInfo:
      properties:
        addresses:
          items:
            type: string
          type: array
        fault:
          description: Why it does not answer, or does not listen. Only with ListSitesRequest.probe for other sites.
          type: string
        fingerprint:
          description: Of its public key.
          type: string
        group:
          description: The disk group here.
          type: string
        invitations:
          description: 'Of the local one: tokens that are still valid.'
          type: integer
        listen:
          type: string
        local:
          description: It is that group itself.
          type: boolean
        name:
          type: string
        paired:
          format: date-time
          type: string
        remoteGroup:
          description: Name of the disk group there.
          type: string
        replicas:
          description: Names of the replicas that it has a part in.
          items:
            type: string
          type: array
      type: object
    SiteLoss:
      description: SiteLoss is what happens to a global group when one of its sites is lost.
      properties:
        group:
          type: string
        outcome:
          description: For people.
          type: string
        readySites:
          description: 'If it stops: the sites that are ready to take it over.'
          items:
            type: string
          type: array
        replicas:
          description: Its replicas, whose state says what a takeover loses. Each is DISKGROUP or DISKGROUP/REPLICA.
          items:
            type: string
          type: array
        site:
          type: string
        stops:
          description: The lost site has its ticket, so it stops until a person takes it over.
          type: boolean
        takenOverBy:
          description: 'The site that takes it over by itself, and loses no flushed write. Empty: none.'
          type: string
      type: object
    SiteOutcome:
      properties:
        conflicts:
          description: 'In the plan of an election: the replicas that have a rival Primary.'
          items:
            $ref: '#/components/schemas/ReplicaInfo'
          type: array
        operation:
          $ref: '#/components/schemas/Operation'
          description: It starts the group. Unset in a plan.
        site:
          description: 'The site that has that operation. Empty: this one.'
          type: string
      type: object
    SitePlan:
      description: SitePlan is what a plan's file has.
      properties:
        name:
          type: string
        tiers:
          description: In the order in which they start.
          items:
            $ref: '#/components/schemas/PlanTier'
          type: array
      type: object
    SiteTakeover:
      description: SiteTakeover takes a global group's ticket and replicas without their site, and orders the group online. Its result is a SiteOutcome.
      properties:
        acceptLoss:
          description: Do without a bunker that is lost or of no use.
          type: boolean
        group:
          type: string
        node:
          description: 'Empty: any.'
          type: string
        provisional:
          description: Leave the ticket to the other site, and elect one later.
          type: boolean
      type: object
    SnapshotInfo:
      properties:
        cache:
          description: 'Empty: it needs none.'
          type: string
        changed:
          format: int64
          type: string
        group:
          type: string
        kind:
          description: '"space-optimised", "full" or "mirror".'
          type: string
        left:
          format: int64
          type: string
        name:
          type: string
        readOnly:
          type: boolean
        reason:
          description: Why it is broken, damaged or unavailable.
          type: string
        schedule:
          description: The schedule that will delete it.
          type: string
        size:
          description: 'Bytes: its length, what it takes of its cache or disks (one copy), the regions in which the source has changed since, what was written to it, and what is still to be filled.'
          format: int64
          type: string
        source:
          type: string
        state:
          description: '"ready", "filling", "restoring", "reattaching", "broken", "damaged" (some blocks can''t be read), "unavailable", "torn" (of a volume that may mix older and newer blocks), or "deleted" (kept for its own snapshots).'
          type: string
        taken:
          format: date-time
          type: string
        used:
          format: int64
          type: string
        written:
          format: int64
          type: string
      type: object
    SnapshotReplicaRequest:
      properties:
        cache:
          type: string
        everywhere:
          description: 'On the Primary: all Secondaries take space-optimised snapshots at the same position, when they reach it.'
          type: boolean
        group:
          type: string
        kind:
          type: string
        label:
          description: As in CreateSnapshotsRequest.
          type: string
        noFreeze:
          description: Run no hooks, and freeze no file system.
          type: boolean
        readOnly:
          type: boolean
        replica:
          type: string
      type: object
    SnapshotReplicaResponse:
      properties:
        snapshots:
          items:
            $ref: '#/components/schemas/SnapshotInfo'
          type: array
      type: object
    SnapshotRequest:
      properties: {}
      type: object
    SnapshotResponse:
      properties:
        snapshot:
          contentEncoding: base64
          description: What holdfast simulate --snapshot takes.
          type: string
        source:
          $ref: '#/components/schemas/Source'
      type: object
    SnapshotServiceRequest:
      properties:
        delete:
          description: Delete that snapshot.
          type: boolean
        name:
          type: string
        snapshot:
          description: 'Empty: the time.'
          type: string
      type: object
    SnapshotSources:
      description: SnapshotSources has exactly one of its fields set.
      properties:
        all:
          description: All volumes of the group that are started and are no snapshots.
          type: boolean
        volumeSet:
          type: string
        volumes:
          items:
            type: string
          type: array
      type: object
    SnmpNotifier:
      description: SnmpNotifier sends SNMP traps (RFC 3416, RFC 3414); docs/HOLDFAST-MIB.txt describes them.
      properties:
        authFile:
          description: 'SHA-256 authentication: the pass phrase is the first line of this file, at least 8 characters.'
          type: string
        communityFile:
          description: 'With version V2C: first line of this file. Unset: "public".'
          type: string
        privacyFile:
          description: 'AES-128 privacy: the pass phrase is the first line of this file.'
          type: string
        server:
          description: 'host:port; without a port: 162.'
          type: string
        user:
          description: With version V3.
          type: string
        version:
          $ref: '#/components/schemas/SnmpVersion'
      type: object
    SnmpVersion:
      description: SnmpVersion of the protocol.
      enum:
        - SNMP_VERSION_UNSPECIFIED
        - SNMP_VERSION_V2C
        - SNMP_VERSION_V3
      type: string
    Source:
      description: Source says who answered, and what that is worth.
      properties:
        appliedIndex:
          description: Index of the log up to which the node had applied it.
          format: uint64
          type: string
        leader:
          description: 'As the node knows it; empty: none.'
          type: string
        node:
          type: string
        note:
          description: '"no quorum: this is what n2 last knew"; empty while there is a quorum.'
          type: string
        quorum:
          description: 'The node takes part in a quorum and holds its lease: this is how things are.'
          type: boolean
        version:
          description: Version of the answering daemon.
          type: string
      type: object
    StartCommandRequest:
      properties:
        arguments:
          description: 'What follows "holdfast". A flag and its value are one argument: "--size=10G".'
          items:
            type: string
          type: array
      type: object
    StartCommandResponse:
      properties:
        id:
          type: string
      type: object
    StartRunRequest:
      properties:
        consent:
          description: The digest of the plan that a person has accepted. A plan with risks needs it.
          type: string
        id:
          description: '"run-" and 8 to 32 small letters or digits. A repeated call with the same id starts nothing. Empty: a new one.'
          type: string
        request:
          additionalProperties: true
          description: As in PlanRunRequest.
          properties:
            '@type':
              type: string
          type: object
      type: object
    StartVolumeRequest:
      properties:
        force:
          description: Take the newest copy there is for complete, though it may lack writes.
          type: boolean
        volume:
          type: string
      type: object
    StartVolumeResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    StatusRequest:
      properties:
        promises:
          description: Judge the promises too. That runs the planner once for each node that has groups.
          type: boolean
      type: object
    StatusResponse:
      properties:
        cluster:
          type: string
        conditions:
          items:
            $ref: '#/components/schemas/Condition'
          type: array
        configRevision:
          format: uint64
          type: string
        epoch:
          format: uint64
          type: string
        failed:
          items:
            $ref: '#/components/schemas/FailedResource'
          type: array
        globalGroups:
          items:
            $ref: '#/components/schemas/GlobalGroup'
          type: array
        groups:
          items:
            $ref: '#/components/schemas/GroupInfo'
          type: array
        health:
          $ref: '#/components/schemas/Health'
        nodes:
          items:
            $ref: '#/components/schemas/NodeInfo'
          type: array
        notes:
          description: 'Lines that go below the verdict: what follows from its causes, and what to do.'
          items:
            type: string
          type: array
        operations:
          items:
            $ref: '#/components/schemas/Operation'
          type: array
        promises:
          description: Only if they were asked for.
          items:
            $ref: '#/components/schemas/Promise'
          type: array
        sites:
          description: Empty unless the cluster has joined another.
          items:
            $ref: '#/components/schemas/GlobalSite'
          type: array
        source:
          $ref: '#/components/schemas/Source'
        verdict:
          description: One sentence.
          type: string
      type: object
    SteerPlanRequest:
      properties:
        decision:
          description: '"continue" confirms the step, or repeats one that has failed. "skip" passes over it. "cancel" ends the run.'
          type: string
        number:
          format: uint64
          type: string
        step:
          description: The step that continue and skip mean, from 1. They are refused if the run is at another one.
          type: integer
      type: object
    SteerPlanResponse:
      properties:
        run:
          $ref: '#/components/schemas/PlanRun'
      type: object
    StopAllGroupsRequest:
      description: StopAllGroupsRequest takes all groups offline. The result is a ListOperationsResponse.
      properties: {}
      type: object
    StopNodeName:
      properties:
        evacuate:
          type: boolean
        node:
          type: string
      type: object
    StopNodeRequest:
      properties:
        detach:
          description: What runs there goes on, without the cluster (live application detach).
          type: boolean
        evacuate:
          description: Move its groups to other nodes first.
          type: boolean
        node:
          type: string
      type: object
    StopNodeResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    StopReplicaRequest:
      properties:
        group:
          type: string
        replica:
          type: string
        site:
          type: string
      type: object
    StopReplicaResponse:
      properties:
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
      type: object
    StopVolumeRequest:
      properties:
        force:
          type: boolean
        volume:
          type: string
      type: object
    StopVolumeResponse:
      properties: {}
      type: object
    SurveyNodeRequest:
      properties:
        node:
          description: 'Empty: the asked one.'
          type: string
        survey:
          $ref: '#/components/schemas/SurveyRequest'
      type: object
    SurveyRequest:
      properties:
        address:
          type: string
        allowed:
          description: Report what the node has allowed for the service.
          type: boolean
        appArmorProfiles:
          description: As in Recipe.
          items:
            type: string
          type: array
        checks:
          items:
            $ref: '#/components/schemas/RecipeCheck'
          type: array
        connect:
          description: Addresses with TCP ports, to which the node connects.
          items:
            type: string
          type: array
        dir:
          type: string
        disks:
          items:
            type: string
          type: array
        from:
          type: string
        openings:
          description: What must get through the node's firewall.
          items:
            $ref: '#/components/schemas/Opening'
          type: array
        pool:
          $ref: '#/components/schemas/ListPoolRequest'
          description: Report the node's part of the pool.
        ports:
          items:
            type: integer
          type: array
        programs:
          items:
            $ref: '#/components/schemas/RecipeProgram'
          type: array
        service:
          type: string
        storage:
          $ref: '#/components/schemas/RecipeStorage'
        units:
          items:
            type: string
          type: array
        users:
          items:
            type: string
          type: array
        values:
          additionalProperties:
            type: string
          type: object
      type: object
    SurveyResponse:
      properties:
        addressHolder:
          description: 'Who has the address already; empty: nobody.'
          type: string
        appArmorFiles:
          items:
            type: string
          type: array
        appArmorProfiles:
          description: The files of those of app_armor_profiles that are loaded.
          items:
            type: string
          type: array
        busyPorts:
          items:
            type: integer
          type: array
        card:
          description: The network card for the address.
          type: string
        connections:
          description: One for each of connect. An older release has none.
          items:
            $ref: '#/components/schemas/SurveyedConnection'
          type: array
        dataRecipe:
          description: The recipe that has marked the directory as this service's.
          type: string
        diskGroups:
          description: Identities of the disk groups that have the service's name.
          items:
            type: string
          type: array
        disks:
          items:
            $ref: '#/components/schemas/SurveyedDisk'
          type: array
        firewall:
          $ref: '#/components/schemas/SurveyedFirewall'
          description: The answer to openings. An older release leaves it out.
        fromFiles:
          description: Files and directories at from.
          format: int64
          type: string
        fromIsDirectory:
          type: boolean
        fromLink:
          description: 'The first symbolic link there that leads elsewhere in a copy; empty: none.'
          type: string
        fromSize:
          description: Bytes at from.
          format: int64
          type: string
        fromUser:
          description: 'A process that uses them; empty: none.'
          type: string
        growsMounted:
          description: The kernel lets it grow a mounted file system.
          type: boolean
        hasData:
          description: The directory has finished data of this service.
          type: boolean
        imported:
          description: One of them is imported here.
          type: boolean
        lacksDisk:
          description: The disk group that is imported here lacks a disk.
          type: boolean
        markedMs:
          description: When the directory was marked as this service's, in milliseconds since 1970.
          format: int64
          type: string
        opened:
          description: 'With allowed: the rules that the node has added to firewalld, and the files with its rules for AppArmor.'
          items:
            $ref: '#/components/schemas/FirewallRule'
          type: array
        passed:
          description: Titles of the checks that have passed.
          items:
            type: string
          type: array
        pool:
          $ref: '#/components/schemas/NodePool'
          description: An older release leaves it out.
        problems:
          description: What rules the service out here, one sentence each.
          items:
            type: string
          type: array
        room:
          description: Bytes that are free where the directory is.
          format: int64
          type: string
        selinux:
          description: SELinux runs, enforcing or not.
          type: boolean
        units:
          description: Those that are active or enabled.
          items:
            type: string
          type: array
        users:
          additionalProperties:
            type: string
          description: '"UID:GID" by name.'
          type: object
        values:
          additionalProperties:
            type: string
          description: The output of each check with a name.
          type: object
        volumes:
          description: Of the disk group that is imported here, or else as the cluster's records have them.
          items:
            $ref: '#/components/schemas/SurveyedVolume'
          type: array
      type: object
    SurveyedConnection:
      properties:
        failure:
          description: 'Why it has failed. Empty: it was accepted.'
          type: string
        refused:
          description: The answer was that of a port at which nothing listens.
          type: boolean
      type: object
    SurveyedDisk:
      properties:
        content:
          description: What is on it, unless it is empty or in a disk group.
          type: string
        device:
          description: The same for all paths of one disk on this node.
          type: string
        group:
          description: Name and identity of its disk group.
          type: string
        groupId:
          type: string
        path:
          type: string
        shared:
          type: boolean
        size:
          description: 'Bytes that volumes can use. 0: it can''t be used, and a problem says why.'
          format: int64
          type: string
        volumes:
          description: Of that group, as far as this disk knows.
          items:
            $ref: '#/components/schemas/SurveyedVolume'
          type: array
      type: object
    SurveyedFirewall:
      properties:
        closed:
          description: 'What it refuses now, or will after a reload, and the commands that change that. Empty: nothing.'
          type: string
        doubts:
          description: What else may keep clients out, and what to do, one sentence each.
          items:
            type: string
          type: array
        firewalld:
          description: firewalld runs.
          type: boolean
        needed:
          description: The rules that it needs for the service to have ports of its own.
          items:
            $ref: '#/components/schemas/FirewallRule'
          type: array
      type: object
    SurveyedVolume:
      properties:
        encrypted:
          type: boolean
        name:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
        source:
          description: 'Of a snapshot: the volume that it shows.'
          type: string
        tags:
          additionalProperties:
            type: string
          type: object
      type: object
    SwitchGroupRequest:
      properties:
        group:
          type: string
        node:
          description: 'Empty: the best other one.'
          type: string
        propagate:
          description: With all groups that it depends on, and that depend on it.
          type: boolean
      type: object
    SwitchGroupResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
      type: object
    SwitchSiteRequest:
      properties:
        dryRun:
          description: Only check.
          type: boolean
        elected:
          description: That site has won the election of the group's replicas, and only the ticket has yet to follow.
          type: boolean
        group:
          type: string
        node:
          description: 'A node of that site. Empty: the site chooses.'
          type: string
        site:
          type: string
      type: object
    SwitchSiteResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
          description: Unset for a dry run.
      type: object
    SwitchingName:
      properties:
        group:
          type: string
        "on":
          type: boolean
      type: object
    SysDownPolicy:
      description: SysDownPolicy is what happens to a group when its node is shut down.
      enum:
        - SYS_DOWN_POLICY_UNSPECIFIED
        - SYS_DOWN_POLICY_OFFLINE
        - SYS_DOWN_POLICY_AUTO_DISABLE_NO_OFFLINE
      type: string
    SystemdAgent:
      description: 'SystemdAgent is a unit of systemd: its attributes name it.'
      properties: {}
      type: object
    TakeFromPoolRequest:
      properties:
        copies:
          description: 'On how many nodes. 0: on each of nodes that has a pool, or else on two.'
          type: integer
        dryRun:
          type: boolean
        extra:
          description: Further bytes on each node, as for a replica's log.
          format: int64
          type: string
        nodes:
          description: 'To choose from. Empty: all.'
          items:
            type: string
          type: array
        service:
          type: string
        size:
          description: Bytes of its data. Room for snapshots is added. What the service has already counts.
          format: int64
          type: string
      type: object
    TakeFromPoolResponse:
      properties:
        disks:
          description: The service's slices that are in no disk group yet, as NODE:PATH. A dry run has none.
          items:
            type: string
          type: array
        nodes:
          items:
            type: string
          type: array
      type: object
    Takeover:
      description: Takeover is what must be proven of a lost node before its groups are started elsewhere.
      enum:
        - TAKEOVER_UNSPECIFIED
        - TAKEOVER_TIME
        - TAKEOVER_STORAGE
        - TAKEOVER_POWER
      type: string
    TakeoverGroupRequest:
      properties:
        dryRun:
          description: Only check.
          type: boolean
        group:
          type: string
        node:
          description: 'Refuse unless this node could start the group. Empty: any node.'
          type: string
        provisional:
          description: Leave the ticket where it is, and let this site serve beside its holder.
          type: boolean
      type: object
    TakeoverGroupResponse:
      properties:
        oldData:
          description: The group would start with old data.
          type: boolean
        risk:
          description: 'What a person must make sure of. Empty: the ticket needs no force.'
          type: string
      type: object
    TakeoverReplicaRequest:
      properties:
        acceptLoss:
          description: Go on without what a bunker has and this site can't get. It also ends a replay that is under way.
          type: boolean
        conflict:
          description: Elect this Primary in the conflict with this id, and refuse if there is no such conflict. It implies force.
          type: string
        dryRun:
          description: Only check, and report.
          type: boolean
        force:
          description: Also from a Primary that answers, against a rival Primary, or with a copy that is not usable.
          type: boolean
        group:
          type: string
        provisional:
          description: Depose nobody. If the Primary lives, both sites take writes until a person elects one.
          type: boolean
        replica:
          type: string
      type: object
    TakeoverReplicaResponse:
      properties:
        lastWrite:
          description: Of the newest write that it has, by the old Primary's clock. Unset if it lacks older writes of that Primary.
          format: date-time
          type: string
        notes:
          description: What may be lost.
          items:
            type: string
          type: array
        replica:
          $ref: '#/components/schemas/ReplicaInfo'
        reverted:
          description: It has gone back to the state before an unfinished resynchronisation.
          type: boolean
        synchronous:
          description: The old Primary last counted it as synchronous.
          type: boolean
      type: object
    TaskInfo:
      properties:
        done:
          description: Bytes.
          format: int64
          type: string
        id:
          type: string
        kind:
          description: '"copy", "recover", "relayout", "scrub", "tier", "vacate", "zero".'
          type: string
        left:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        obstacle:
          description: 'Why it can''t go on, and the way out; empty: it can.'
          type: string
        paused:
          type: boolean
        plex:
          type: integer
        rate:
          description: Bytes per second lately.
          format: int64
          type: string
        scheduled:
          description: A schedule has started this scrub. Watch leaves it out.
          type: boolean
        started:
          format: date-time
          type: string
        total:
          format: int64
          type: string
        volume:
          type: string
      type: object
    TestFenceRequest:
      properties:
        node:
          type: string
      type: object
    TestFenceResponse:
      properties:
        source:
          $ref: '#/components/schemas/Source'
        tests:
          description: In the order of the levels.
          items:
            $ref: '#/components/schemas/FenceTest'
          type: array
      type: object
    TestNotifierRequest:
      properties:
        here:
          description: By the asked node itself; else by the leader.
          type: boolean
        name:
          type: string
      type: object
    TestNotifierResponse:
      properties:
        delivered:
          type: boolean
        error:
          description: Why it was not.
          type: string
        node:
          description: Node that has sent it.
          type: string
      type: object
    TestServiceRequest:
      properties:
        dryRun:
          type: boolean
        group:
          description: The name of the service.
          type: string
        node:
          description: 'Empty: the next one that may run it.'
          type: string
      type: object
    ThawFileSystemsRequest:
      properties:
        id:
          contentEncoding: base64
          type: string
      type: object
    ThawFileSystemsResponse:
      properties:
        early:
          description: The freeze had ended before.
          type: boolean
        fault:
          description: What has failed as it ended.
          type: string
      type: object
    TicketRequest:
      properties: {}
      type: object
    TicketResponse:
      properties:
        addresses:
          description: host:port of the asked node, for each link.
          items:
            type: string
          type: array
        expiresMs:
          format: int64
          type: string
        ticket:
          description: 'A secret: open https://ADDRESS/#ticket=TICKET.'
          type: string
      type: object
    TierMove:
      properties:
        heat:
          description: Accesses per second lately.
          type: number
        length:
          format: int64
          type: string
        offset:
          description: Bytes.
          format: int64
          type: string
        to:
          description: '"fast" or "slow".'
          type: string
        volume:
          description: GROUP/VOLUME
          type: string
      type: object
    TierPolicy:
      properties:
        fastLimit:
          description: Bytes of data on the fast tier at most. Each copy takes that much.
          format: int64
          type: string
        halfLife:
          description: After this time an access counts half.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        paused:
          type: boolean
        rate:
          description: 'Bytes per second. 0: what the load leaves.'
          format: int64
          type: string
        window:
          description: 'When data moves, in the local time of the group''s master: "22:00-06:00", or "always".'
          type: string
      type: object
    TiersInfo:
      properties:
        moves:
          description: What is due, in its order.
          items:
            $ref: '#/components/schemas/TierMove'
          type: array
        name:
          description: GROUP/VOLUME or GROUP/SET.
          type: string
        obstacles:
          description: Why the policy can't be met, and the way out.
          items:
            type: string
          type: array
        policy:
          $ref: '#/components/schemas/TierPolicy'
          description: 'Unset: there is none.'
        set:
          type: boolean
        volumes:
          items:
            $ref: '#/components/schemas/VolumeTiers'
          type: array
        waits:
          description: Why moves wait, for causes that pass.
          items:
            type: string
          type: array
      type: object
    Timers:
      description: Timers of the links between nodes. Unset fields follow peerinact.
      properties:
        heartbeat:
          description: 'Interval between heartbeats on each link. At most peerinact/8; unset: peerinact/10.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        peerinact:
          description: 'Silence on a link after which it is down for that peer; a peer all of whose links are down is suspected. auto: the cluster keeps it as short as its own regularity allows, 300ms to 2s. New clusters do.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        peerinactAuto:
          description: 'Written as peerinact: auto. Then peerinact is what the cluster has chosen, and can''t be set.'
          type: boolean
        peertrouble:
          description: 'Silence on a link after which it is in trouble for that peer. Unset: peerinact/2.'
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    TransferKind:
      enum:
        - TRANSFER_KIND_UNSPECIFIED
        - TRANSFER_KIND_MOVE
        - TRANSFER_KIND_SPLIT
        - TRANSFER_KIND_JOIN
      type: string
    TransferRequest:
      properties:
        dryRun:
          type: boolean
        expand:
          description: Also take what shares a disk, a set or snapshots with these. Without it that is refused.
          type: boolean
        group:
          description: The source.
          type: string
        kind:
          $ref: '#/components/schemas/TransferKind'
        objects:
          description: Names of volumes, volume sets and disks. A volume brings its disks, and a disk its volumes.
          items:
            type: string
          type: array
        target:
          type: string
      type: object
    TransferResponse:
      properties:
        disks:
          items:
            type: string
          type: array
        volumeSets:
          items:
            type: string
          type: array
        volumes:
          items:
            type: string
          type: array
      type: object
    Transit:
      description: Transit is what a node has of a resource that moves while it runs.
      enum:
        - TRANSIT_UNSPECIFIED
        - TRANSIT_HELD
        - TRANSIT_DECLINED
        - TRANSIT_LOST
        - TRANSIT_UNASKED
      type: string
    TryPointRequest:
      properties:
        inUse:
          description: 'A lock disk that is in use: it is only read, but for the writer''s own block.'
          type: boolean
        nonce:
          contentEncoding: base64
          description: 'Of a lock disk: what stands in the block of writer, if it is the same disk.'
          type: string
        point:
          $ref: '#/components/schemas/CoordinationPoint'
        register:
          description: The point is asked about this register; it is below none that was ever used.
          format: uint64
          type: string
        writer:
          description: 'The asked node itself: it writes the nonce, and the others read it afterwards.'
          type: string
      type: object
    TryPointResponse:
      properties:
        other:
          description: It is another disk, or another arbiter, than the one that is meant.
          type: boolean
        problem:
          description: 'Why the node can''t use the point; empty: it can.'
          type: string
        roundTrip:
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    UndeleteVolumeRequest:
      properties:
        newName:
          description: 'Empty: the name that it had.'
          type: string
        volume:
          description: GROUP/VOLUME, or GROUP/IDENTITY where several had the name.
          type: string
      type: object
    UndeleteVolumeResponse:
      properties:
        volume:
          $ref: '#/components/schemas/VolumeInfo'
      type: object
    UnexportVolumeRequest:
      properties:
        address:
          type: string
        force:
          description: Although clients use it.
          type: boolean
        volume:
          type: string
      type: object
    UnexportVolumeResponse:
      properties: {}
      type: object
    UnfreezeGroupRequest:
      properties:
        group:
          type: string
      type: object
    UnfreezeGroupResponse:
      properties: {}
      type: object
    UnfreezeNodeRequest:
      properties:
        node:
          type: string
      type: object
    UnfreezeNodeResponse:
      properties: {}
      type: object
    UnfreezeReplicaRequest:
      properties:
        application:
          type: string
        group:
          type: string
        replica:
          type: string
      type: object
    UnfreezeReplicaResponse:
      properties: {}
      type: object
    UnlockProof:
      description: UnlockProof is a node's try. A key that the node has in memory does not count.
      properties:
        node:
          type: string
        obstacle:
          description: 'Why it has failed, or is not known to work. Empty: it has worked.'
          type: string
      type: object
    UnlockVolumeRequest:
      properties:
        recoveryKey:
          type: string
        volume:
          type: string
      type: object
    UnlockVolumeResponse:
      properties: {}
      type: object
    UnmountCheckpointRequest:
      description: UnmountCheckpointRequest unmounts a checkpoint on all nodes, and keeps it.
      properties:
        checkpoint:
          type: string
        fs:
          type: string
      type: object
    UnmountFSRequest:
      description: UnmountFSRequest unmounts a file system, and ends the programs that use it.
      properties:
        fs:
          type: string
        nodes:
          description: 'Empty: all.'
          items:
            type: string
          type: array
      type: object
    UnpairSiteRequest:
      properties:
        force:
          description: Although it does not answer.
          type: boolean
        group:
          type: string
        site:
          type: string
      type: object
    UnpairSiteResponse:
      properties:
        notes:
          items:
            type: string
          type: array
      type: object
    UnprotectServiceRequest:
      description: UnprotectServiceRequest ends that. The other site keeps its copy of the data.
      properties:
        force:
          description: Although the other site does not answer.
          type: boolean
        name:
          type: string
      type: object
    UnregisterApplicationRequest:
      properties:
        application:
          type: string
        group:
          type: string
        replica:
          type: string
      type: object
    UnregisterApplicationResponse:
      properties: {}
      type: object
    UnusedDisk:
      description: UnusedDisk is neither mounted, nor in the pool, nor in a disk group.
      properties:
        content:
          description: 'What is on it. Empty: it looks empty.'
          type: string
        path:
          type: string
        size:
          description: Bytes.
          format: int64
          type: string
      type: object
    UpgradeServiceRequest:
      description: UpgradeServiceRequest has a service run with newer programs, which its nodes have installed.
      properties:
        acceptRecipe:
          description: As in ApplyServiceRequest.
          type: boolean
        name:
          type: string
        passedOn:
          description: As in ChangeServiceRequest. It only checks that the nodes have the version.
          type: boolean
        to:
          description: 'A major version. Empty: it keeps its own.'
          type: string
      type: object
    UsageRequest:
      properties: {}
      type: object
    UsageResponse:
      properties:
        busy:
          description: How many of them were busy.
          type: number
        guests:
          description: The resources of the types VirtualMachine and Container that run here.
          items:
            $ref: '#/components/schemas/GuestUsage'
          type: array
        memory:
          description: Bytes.
          format: uint64
          type: string
        memoryUsed:
          format: uint64
          type: string
        processors:
          type: integer
      type: object
    User:
      description: 'User is a person or a program: a system user of that name on the nodes, and the holder of a client certificate of that name.'
      properties:
        groups:
          additionalProperties:
            $ref: '#/components/schemas/Role'
          description: In single groups; counts where it is more than role.
          type: object
        name:
          type: string
        role:
          $ref: '#/components/schemas/Role'
          description: 'In the whole cluster. Unset: none beyond groups.'
      type: object
    UserCertificateRequest:
      properties:
        name:
          type: string
        publicKey:
          contentEncoding: base64
          description: PKIX, DER.
          type: string
      type: object
    UserCertificateResponse:
      properties:
        authority:
          contentEncoding: base64
          type: string
        certificate:
          contentEncoding: base64
          description: PEM.
          type: string
      type: object
    Values:
      description: Values are attributes by name.
      properties:
        values:
          additionalProperties:
            type: string
          type: object
      type: object
    Verdict:
      description: Verdict is what a script's exit code says about a fault.
      enum:
        - VERDICT_UNSPECIFIED
        - VERDICT_NOWHERE
        - VERDICT_NOT_HERE
        - VERDICT_RESET
        - VERDICT_HALT_ABORTED
        - VERDICT_NEITHER
        - VERDICT_PASSING
      type: string
    VerifyReplicaRequest:
      properties:
        cancel:
          description: End the one that runs.
          type: boolean
        group:
          type: string
        replica:
          type: string
        site:
          type: string
      type: object
    VerifyReplicaResponse:
      properties:
        member:
          $ref: '#/components/schemas/ReplicaMember'
      type: object
    VolumeEncryption:
      description: VolumeEncryption describes an encrypted volume.
      properties:
        cipher:
          description: In the words of dm-crypt.
          type: string
        hasRecovery:
          type: boolean
        keyId:
          description: The check value of its key, in hexadecimal digits. Snapshots and replicas have the same.
          type: string
        locked:
          description: 'Why the node that has its disk group can''t unlock it. Empty: it has the key, or does not serve the volume.'
          type: string
        sectorSize:
          description: Bytes.
          type: integer
        unlock:
          description: The ways to unlock it, without the recovery key.
          items:
            type: string
          type: array
      type: object
    VolumeInfo:
      properties:
        checksums:
          type: boolean
        comment:
          type: string
        conditions:
          description: What is wrong, and what can be done.
          items:
            type: string
          type: array
        devicePending:
          description: It is attached and served, but its block device is not there yet. vold goes on trying.
          type: boolean
        dirtyLimit:
          description: 'Bytes that fast random writes may leave to the recovery after a crash. 0: no limit.'
          format: int64
          type: string
        encryption:
          $ref: '#/components/schemas/VolumeEncryption'
          description: 'Unset: it is not encrypted.'
        exports:
          description: 'Where clients reach it: paths and addresses.'
          items:
            $ref: '#/components/schemas/ExportInfo'
          type: array
        group:
          type: string
        healed:
          description: 'Blocks that checksums have found wrong since the data path started: mended, and not.'
          format: int64
          type: string
        id:
          type: string
        layout:
          type: string
        limits:
          $ref: '#/components/schemas/VolumeLimits'
        lost:
          format: int64
          type: string
        name:
          type: string
        plexes:
          items:
            $ref: '#/components/schemas/PlexInfo'
          type: array
        priority:
          description: 'Its share of disks that other volumes use, too: "low", "normal" or "high".'
          type: string
        readOnly:
          type: boolean
        readPolicy:
          type: string
        relayout:
          $ref: '#/components/schemas/RelayoutInfo'
          description: Set while the volume gets another layout.
        role:
          description: '"snapshot"; "cache" or "log", which serve snapshots and can''t be attached; empty: an ordinary volume.'
          type: string
        scrub:
          $ref: '#/components/schemas/ScrubInfo'
          description: 'Unset: it has nothing to compare, or only serves another volume.'
        size:
          description: Bytes.
          format: int64
          type: string
        soleNodes:
          description: 'Nodes that have its only complete copy: it has no other, or those are out of service or still catch up.'
          items:
            type: string
          type: array
        state:
          $ref: '#/components/schemas/VolumeState'
        tags:
          additionalProperties:
            type: string
          type: object
        used:
          description: 'Bytes that are no holes, if that was asked for. Each copy takes so much. Unset: its disks can''t tell, it has none, it is not served, or the first count has not ended.'
          format: int64
          type: string
        users:
          description: Nodes that have it as a block device, whichever has its group.
          items:
            $ref: '#/components/schemas/VolumeUser'
          type: array
        vacateObstacle:
          description: 'Why it does not get off a disk that it is leaving piece by piece; empty: nothing of the kind.'
          type: string
        zones:
          $ref: '#/components/schemas/VolumeZones'
          description: 'Unset: the volume manager knows no zones.'
      type: object
    VolumeKeyInfo:
      properties:
        encryption:
          $ref: '#/components/schemas/VolumeEncryption'
        nodes:
          items:
            $ref: '#/components/schemas/UnlockProof'
          type: array
        volume:
          description: GROUP/VOLUME. Snapshots are left out.
          type: string
      type: object
    VolumeLimits:
      description: VolumeLimits of what all users of a volume get together. Who is over them waits; flushes never do.
      properties:
        bandwidth:
          description: 'Bytes read and written in a second; 0: no limit.'
          format: int64
          type: string
        burst:
          description: What was not used for so long may be used later, at once.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        iops:
          description: 'Requests in a second; 0: no limit.'
          format: int64
          type: string
      type: object
    VolumeRules:
      properties:
        apart:
          description: 'Kinds of domains that no two mirrors share: "host".'
          items:
            type: string
          type: array
        columns:
          type: integer
        disks:
          description: 'Names of disks or domains; "!" before one: not there.'
          items:
            type: string
          type: array
        layout:
          description: '"concat", "stripe", "mirror", "mirror-stripe", "stripe-mirror". Empty: what mirrors and columns say.'
          type: string
        mirrors:
          type: integer
        stripeUnit:
          description: Bytes.
          type: integer
      type: object
    VolumeSetInfo:
      properties:
        group:
          type: string
        name:
          type: string
        volumes:
          description: Names in the group, in the order of their places.
          items:
            type: string
          type: array
      type: object
    VolumeState:
      enum:
        - VOLUME_STATE_UNSPECIFIED
        - VOLUME_STATE_HEALTHY
        - VOLUME_STATE_DEGRADED
        - VOLUME_STATE_SYNCING
        - VOLUME_STATE_STOPPED
        - VOLUME_STATE_FAILED
      type: string
    VolumeTiers:
      properties:
        fast:
          format: int64
          type: string
        ranges:
          description: In order, without gaps. Neighbours with the same tier and no accesses are one.
          items:
            $ref: '#/components/schemas/HeatRange'
          type: array
        region:
          format: int64
          type: string
        size:
          description: 'Bytes: all, those with a copy on the fast tier, and those that move as one.'
          format: int64
          type: string
        volume:
          description: GROUP/VOLUME
          type: string
        watched:
          description: For how long accesses have been counted.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
      type: object
    VolumeTree:
      description: VolumeTree is how a volume, or a part of a layered one, is put together. Sizes and offsets are bytes.
      properties:
        name:
          type: string
        plexes:
          items:
            $ref: '#/components/schemas/PlexTree'
          type: array
        rules:
          $ref: '#/components/schemas/VolumeRules'
        size:
          format: int64
          type: string
      type: object
    VolumeUser:
      description: VolumeUser is a node that has a volume of a shared group as a block device.
      properties:
        node:
          type: string
        readOnly:
          type: boolean
        shared:
          description: Others may write, too.
          type: boolean
        standby:
          description: It reads, and its writes wait until it takes over from the writer.
          type: boolean
      type: object
    VolumeZones:
      description: VolumeZones says how the complete copies of a volume lie in zones.
      properties:
        sole:
          description: The zones without which it has no complete copy.
          items:
            type: string
          type: array
        unknown:
          description: That also depends on disks whose zone is not known.
          type: boolean
      type: object
    Want:
      description: Want is what the cluster wants of a group on a node.
      enum:
        - WANT_UNSPECIFIED
        - WANT_NOTHING
        - WANT_ONLINE
        - WANT_OFFLINE
      type: string
    WatchLockspacesRequest:
      properties: {}
      type: object
    WatchLockspacesResponse:
      properties:
        lockspaces:
          $ref: '#/components/schemas/Lockspaces'
          description: A restarted clusterd may tell older revisions first.
      type: object
    WatchMountedFSRequest:
      properties:
        volume:
          type: string
      type: object
    WatchMountedFSResponse:
      properties:
        addresses:
          description: host:port of the links of the server's node.
          items:
            type: string
          type: array
        lastNumber:
          description: The last number that any session or server has got. A restarted daemon may tell older states first.
          format: uint64
          type: string
        mounted:
          $ref: '#/components/schemas/MountedFS'
      type: object
    WatchOperationRequest:
      properties:
        id:
          format: uint64
          type: string
      type: object
    WatchOperationResponse:
      properties:
        operation:
          $ref: '#/components/schemas/Operation'
        progress:
          type: string
      type: object
    WatchQuorumRequest:
      properties:
        baseRegister:
          format: uint64
          type: string
      type: object
    WatchQuorumResponse:
      properties:
        done:
          type: boolean
        points:
          items:
            $ref: '#/components/schemas/CoordinationPoint'
          type: array
        progress:
          type: string
        votes:
          type: boolean
      type: object
    WatchStatusRequest:
      properties: {}
      type: object
    WatchStatusResponse:
      properties:
        atRisk:
          description: The loss of one node can stop groups for lack of a quorum or of a copy. The verdict says which.
          type: boolean
        removedGroups:
          items:
            type: string
          type: array
        requireReason:
          description: Changes from the console need a reason.
          type: boolean
        status:
          $ref: '#/components/schemas/StatusResponse'
          description: 'With only the groups that are new or have changed. Unset: nothing has changed.'
      type: object
    WatchTasksRequest:
      properties:
        volume:
          type: string
      type: object
    WatchViewsRequest:
      properties:
        answersWithin:
          description: 'Milliseconds within which each view will be answered. 0: nobody waits for an answer.'
          type: integer
      type: object
    WebhookNotifier:
      description: 'WebhookNotifier posts the event as JSON. A status of 200 to 299: delivered.'
      properties:
        caFile:
          description: 'PEM file with the authority of the server''s certificate. Unset: those of the system.'
          type: string
        headersFile:
          description: 'Header fields are read from this file, one "Name: value" a line: it may hold secrets.'
          type: string
        timeout:
          description: A post that takes longer has failed.
          pattern: ^-?\d+(\.\d+)?s$
          type: string
        url:
          description: https, or http to a loopback address.
          type: string
        urlFile:
          description: 'In place of url, for an address that is a secret: the first line of this file.'
          type: string
      type: object
    WhoamiRequest:
      properties: {}
      type: object
    WhoamiResponse:
      properties:
        source:
          $ref: '#/components/schemas/Source'
        user:
          $ref: '#/components/schemas/User'
          description: 'Unset user: an administrator without being configured (root, a node).'
        who:
          type: string
      type: object
    WithdrawInvitationRequest:
      properties:
        id:
          type: string
      type: object
    WithdrawInvitationResponse:
      properties: {}
      type: object
    WorkOnNodeRequest:
      properties:
        node:
          type: string
        work:
          $ref: '#/components/schemas/WorkRequest'
      type: object
    WorkRequest:
      properties:
        awaitMirror:
          description: Wait until all copies of the service's volume are complete. Only one field of the choice "step" is set.
          type: boolean
        deport:
          description: Deport the service's disk group. Only one field of the choice "step" is set.
          type: boolean
        destroy:
          description: Check that the disk group with this identity is the service's own, and destroy it. Only one field of the choice "step" is set.
          type: string
        disk:
          $ref: '#/components/schemas/WorkRequest.Disk'
          description: Only one field of the choice "step" is set.
        eraseDir:
          description: Remove the data in this directory, if they are the service's. Only one field of the choice "step" is set.
          type: string
        existing:
          description: The service has its groups already. That allows only disk and script, which leave its data alone.
          type: boolean
        fill:
          $ref: '#/components/schemas/WorkRequest.Fill'
          description: Only one field of the choice "step" is set.
        freeSlices:
          description: Free the service's slices that are in no disk group, or have left the one with this identity. Only one field of the choice "step" is set.
          type: string
        keep:
          $ref: '#/components/schemas/WorkRequest.Keep'
          description: Only one field of the choice "step" is set.
        label:
          $ref: '#/components/schemas/WorkRequest.Label'
          description: Only one field of the choice "step" is set.
        mirror:
          $ref: '#/components/schemas/WorkRequest.Mirror'
          description: Only one field of the choice "step" is set.
        open:
          $ref: '#/components/schemas/WorkRequest.Open'
          description: Only one field of the choice "step" is set.
        permit:
          $ref: '#/components/schemas/WorkRequest.Permit'
          description: Only one field of the choice "step" is set.
        poolChange:
          $ref: '#/components/schemas/WorkRequest.PoolChange'
          description: Only one field of the choice "step" is set.
        recipe:
          type: string
        release:
          description: Release the disks of the destroyed disk group that has this identity. Only one field of the choice "step" is set.
          type: string
        revoke:
          description: Take back what open and permit have done for the service. Only one field of the choice "step" is set.
          type: boolean
        script:
          description: A script to run. Only one field of the choice "step" is set.
          type: string
        service:
          type: string
        takeSlices:
          description: Give the service slices of so many bytes in all. The values of the answer have the paths of those in no group. Only one field of the choice "step" is set.
          format: int64
          type: string
        tend:
          $ref: '#/components/schemas/WorkRequest.Tend'
          description: Only one field of the choice "step" is set.
        values:
          additionalProperties:
            type: string
          description: For scripts.
          type: object
      type: object
    WorkRequest.Disk:
      description: Disk prepares and shares a disk.
      properties:
        content:
          description: What may be overwritten, as the survey has described it.
          type: string
        path:
          type: string
      type: object
    WorkRequest.Fill:
      description: Fill makes the data unless they are there.
      properties:
        compare:
          description: Only check that data that are there are a copy of from as it is now.
          type: boolean
        dir:
          type: string
        from:
          type: string
        script:
          type: string
        secrets:
          items:
            type: string
          type: array
        storage:
          $ref: '#/components/schemas/RecipeStorage'
      type: object
    WorkRequest.Keep:
      description: Keep reads the secrets in a directory. With create, it first writes those that are missing.
      properties:
        create:
          type: boolean
        dir:
          type: string
        secrets:
          items:
            type: string
          type: array
      type: object
    WorkRequest.Label:
      description: Label tells SELinux to label some directories like others.
      properties:
        labelLike:
          additionalProperties:
            type: string
          description: As in Recipe.
          type: object
        remove:
          description: Take that back.
          type: boolean
      type: object
    WorkRequest.Mirror:
      description: Mirror makes or imports the disk group, and makes the volume.
      properties:
        disks:
          items:
            type: string
          type: array
        groupId:
          description: 'Of the disk group to import. Empty: make it.'
          type: string
        mirrors:
          type: integer
        size:
          format: int64
          type: string
        unlock:
          description: As in CreateServiceRequest.
          items:
            type: string
          type: array
      type: object
    WorkRequest.Open:
      description: Open adds the rules that firewalld lacks.
      properties:
        openings:
          items:
            $ref: '#/components/schemas/Opening'
          type: array
      type: object
    WorkRequest.Permit:
      description: Permit lets the programs that AppArmor confines use some paths. Its fields are as in Recipe.
      properties:
        paths:
          items:
            type: string
          type: array
        profiles:
          items:
            type: string
          type: array
      type: object
    WorkRequest.PoolChange:
      description: PoolChange adds a disk or a directory to the pool, or removes it.
      properties:
        dryRun:
          type: boolean
        erase:
          description: It may have data.
          type: boolean
        path:
          type: string
        remove:
          type: boolean
      type: object
    WorkRequest.Tend:
      description: Tend runs a script on the data that this node has mounted, and flushes them.
      properties:
        dir:
          type: string
        reconfigure:
          description: The script runs only if the data were made with other values than it uses now.
          type: boolean
        renew:
          description: The script gets a new value of this secret, which is kept if it succeeds.
          type: string
        script:
          type: string
        secrets:
          items:
            type: string
          type: array
      type: object
    WorkResponse:
      properties:
        done:
          format: int64
          type: string
        progress:
          type: string
        total:
          format: int64
          type: string
        values:
          additionalProperties:
            type: string
          description: 'Of Keep: the secrets, "from" if the data were copied in, and "made.NAME" for each value that they were made with. Of destroy: "group", its identity.'
          type: object
      type: object
    WriteGuestRequest:
      properties:
        close:
          description: End the connection after that.
          type: boolean
        data:
          contentEncoding: base64
          type: string
        group:
          type: string
        token:
          type: string
      type: object
    WriteGuestResponse:
      properties: {}
      type: object
    WriteRecordRequest:
      properties:
        delete:
          description: Forget the record instead.
          type: boolean
        group:
          type: string
        pages:
          additionalProperties:
            contentEncoding: base64
            type: string
          type: object
        version:
          description: 'The version that it was made from; 0: there is none yet.'
          format: uint64
          type: string
      type: object
    WriteRecordResponse:
      properties: {}
      type: object
    WriteSeedRequest:
      properties:
        dryRun:
          description: Only check the data, and return its size.
          type: boolean
        hostname:
          type: string
        seed:
          $ref: '#/components/schemas/GuestSeed'
        volume:
          type: string
      type: object
    YieldGroupRequest:
      properties:
        group:
          type: string
      type: object
    YieldGroupResponse:
      properties: {}
      type: object
    ZoneInfo:
      description: ZoneInfo is a place whose machines may fail together.
      properties:
        name:
          type: string
        nodes:
          items:
            type: string
          type: array
        points:
          items:
            type: string
          type: array
        promises:
          description: 'What survives its loss: the quorum first, and then each group that runs.'
          items:
            $ref: '#/components/schemas/Promise'
          type: array
      type: object
  securitySchemes:
    certificate:
      description: holdfast user cert issues one.
      type: mutualTLS
info:
  description: The API in the JSON form of the Connect protocol. make generate writes this file.
  title: Holdfast
  version: v1
openapi: 3.1.0
paths:
  /holdfast.v1.BackupService/GetProgress:
    post:
      description: 'GetProgress says how far that step is. Only its operation may call it. Role: administrator.'
      operationId: BackupService_GetProgress
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetBackupProgressRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GetBackupProgressResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - BackupService
  /holdfast.v1.BackupService/List:
    post:
      description: 'List reads the repository. Role: guest of the group.'
      operationId: BackupService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListBackupsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListBackupsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - BackupService
  /holdfast.v1.BackupService/Show:
    post:
      description: 'Show returns the schedule and its results. It does not look into the repository. Role: guest of the group.'
      operationId: BackupService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowBackupsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowBackupsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - BackupService
  /holdfast.v1.BackupService/Work:
    post:
      description: 'Work is a step of an operation. Nobody else may call it. Role: administrator.'
      operationId: BackupService_Work
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/BackupWorkRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BackupWorkResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - BackupService
  /holdfast.v1.ClusterFSService/Change:
    post:
      description: 'Change is for the daemons of the same machine. It is answered when the cluster has committed it. Role: administrator.'
      operationId: ClusterFSService_Change
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ChangeMountedFSRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChangeMountedFSResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterFSService
  /holdfast.v1.ClusterFSService/List:
    post:
      description: 'List the cluster file systems. Role: guest.'
      operationId: ClusterFSService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListClusterFSRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListClusterFSResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterFSService
  /holdfast.v1.ClusterFSService/Watch:
    post:
      description: 'Watch tells who mounts and serves a file system, and each change of that. Role: guest.'
      operationId: ClusterFSService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchMountedFSRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/WatchMountedFSResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterFSService
  /holdfast.v1.ClusterService/Acknowledge:
    post:
      description: 'Acknowledge conditions for a time. They stay in the status, and the health stays as it is. Role: operator.'
      operationId: ClusterService_Acknowledge
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AcknowledgeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcknowledgeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Backup:
    post:
      description: 'Backup returns what restoring needs: configuration, intents, users; and if it is asked for, the authority, encrypted. Role: administrator.'
      operationId: ClusterService_Backup
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/BackupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BackupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Certify:
    post:
      description: 'Certify hands in a node''s certificate that an offline authority has signed. Role: administrator.'
      operationId: ClusterService_Certify
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CertifyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CertifyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Destroy:
    post:
      description: 'Destroy stops all groups and lets all nodes forget the cluster. Role: administrator.'
      operationId: ClusterService_Destroy
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DestroyClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DestroyClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Readdress:
    post:
      description: 'Readdress tells the asked node where all nodes are now. It needs no quorum. Role: administrator.'
      operationId: ClusterService_Readdress
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReaddressRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReaddressResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Rotate:
    post:
      description: 'Rotate begins to replace what its request names. It goes on by itself on all nodes; Security shows how far it is. Role: administrator.'
      operationId: ClusterService_Rotate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RotateRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RotateResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Security:
    post:
      description: 'Security shows certificates, keys, rotations under way and the protocol version. Role: guest.'
      operationId: ClusterService_Security
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SecurityRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SecurityResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Seed:
    post:
      description: 'Seed starts groups now, with the nodes that are there: the seed count is not waited for. Never lowers the quorum. Role: administrator.'
      operationId: ClusterService_Seed
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SeedClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Set:
    post:
      description: 'Set changes what its request names, at run time, on all nodes. Role: administrator.'
      operationId: ClusterService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Show:
    post:
      description: 'Read the cluster''s settings. Role: guest of any group.'
      operationId: ClusterService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Snapshot:
    post:
      description: 'Snapshot returns what a simulation needs, as text that people can read and change. No keys, users or invitations. Role: guest.'
      operationId: ClusterService_Snapshot
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SnapshotRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SnapshotResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ClusterService/Status:
    post:
      description: 'Status says in one answer how the cluster and all that it runs are. Role: guest of any group.'
      operationId: ClusterService_Status
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StatusRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StatusResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ClusterService
  /holdfast.v1.ConfigService/Apply:
    post:
      description: 'Apply puts the given objects into the configuration: all of it or, when there is any fault, nothing. Role: administrator of the group.'
      operationId: ConfigService_Apply
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ApplyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ApplyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ConfigService
  /holdfast.v1.ConfigService/Diff:
    post:
      description: 'Diff says what Apply would change. Role: guest.'
      operationId: ConfigService_Diff
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DiffRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DiffResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ConfigService
  /holdfast.v1.ConfigService/Export:
    post:
      description: 'Export the configuration. Role: guest.'
      operationId: ConfigService_Export
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExportRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ExportResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ConfigService
  /holdfast.v1.ConfigService/History:
    post:
      description: 'History has the last hundred changes. Role: guest.'
      operationId: ConfigService_History
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ConfigHistoryRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ConfigHistoryResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ConfigService
  /holdfast.v1.ConfigService/Rollback:
    post:
      description: 'Rollback applies an earlier revision as a new one. The set of nodes, their links and all freezes stay. Role: administrator.'
      operationId: ConfigService_Rollback
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RollbackRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ApplyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ConfigService
  /holdfast.v1.ContentService/CheckFS:
    post:
      description: 'CheckFS checks or repairs an unmounted file system. It ends with its caller, and fails if damage is left. Role: administrator.'
      operationId: ContentService_CheckFS
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/CheckFSRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/CheckFSResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/CheckGuest:
    post:
      description: 'CheckGuest says what this node lacks to run a VirtualMachine. Role: administrator.'
      operationId: ContentService_CheckGuest
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CheckGuestRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CheckGuestResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/CreateGuestState:
    post:
      description: 'CreateGuestState makes a state volume, or completes one that no guest has used. Role: administrator.'
      operationId: ContentService_CreateGuestState
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateGuestStateRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/ExamineFS:
    post:
      description: 'ExamineFS fails unless a volume or disk has an unused file system of that type. Role: administrator.'
      operationId: ContentService_ExamineFS
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExamineFSRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/FillVolume:
    post:
      description: 'FillVolume grows a mounted file system to the end of its volume. Role: administrator.'
      operationId: ContentService_FillVolume
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FillVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/ForgetClients:
    post:
      description: 'ForgetClients frees the locks of NFS clients whose export has stopped. Role: administrator.'
      operationId: ContentService_ForgetClients
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ForgetFSClientsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/FormatFS:
    post:
      description: 'FormatFS makes a file system on an empty disk, or on a volume with the tag "formatting". Role: administrator.'
      operationId: ContentService_FormatFS
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FormatFSRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/ListQuotas:
    post:
      description: 'List the quotas of the file system `fs`. Role: administrator.'
      operationId: ContentService_ListQuotas
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListFSQuotasRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FSQuotas'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/MakePlain:
    post:
      description: 'MakePlain removes from an XFS what only a cluster file system needs. Role: administrator.'
      operationId: ContentService_MakePlain
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MakePlainFSRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/ReplayLog:
    post:
      description: 'ReplayLog lets a read-only snapshot of an XFS be mounted. Its files stay the same. Role: administrator.'
      operationId: ContentService_ReplayLog
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReplayFSLogRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/ResetGuestVariables:
    post:
      description: 'ResetGuestVariables removes the UEFI variables from the state volume of a guest that is off. Role: administrator.'
      operationId: ContentService_ResetGuestVariables
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResetGuestVariablesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/SetQuota:
    post:
      description: 'SetQuota visits all files of a directory that it limits. Role: administrator.'
      operationId: ContentService_SetQuota
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetFSQuotaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FSQuotas'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/ShowFS:
    post:
      description: 'ShowFS adds size and locks to what the cluster knows, if this node mounts the file system. Role: guest.'
      operationId: ContentService_ShowFS
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowFSRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterFSDetails'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.ContentService/WriteSeed:
    post:
      description: 'WriteSeed writes the data for cloud-init to a volume with the tag "formatting". Role: administrator.'
      operationId: ContentService_WriteSeed
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WriteSeedRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ContentResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ContentService
  /holdfast.v1.DiskGroupService/AddDisk:
    post:
      description: 'Add `disks` to the disk group `group`. Role: administrator.'
      operationId: DiskGroupService_AddDisk
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AddDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AddDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Create:
    post:
      description: 'Create the disk group `name`. Role: administrator.'
      operationId: DiskGroupService_Create
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreateDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Deport:
    post:
      description: 'Deport the disk group `name`. Role: administrator.'
      operationId: DiskGroupService_Deport
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeportDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeportDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Destroy:
    post:
      description: 'Destroy the disk group `name`. Role: administrator.'
      operationId: DiskGroupService_Destroy
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DestroyDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DestroyDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/History:
    post:
      description: 'Read the history of the disk group `name`. Role: guest.'
      operationId: DiskGroupService_History
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DiskGroupHistoryRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DiskGroupHistoryResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Import:
    post:
      description: 'Import the disk group `group`. Role: administrator.'
      operationId: DiskGroupService_Import
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ImportDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ImportDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/List:
    post:
      description: 'List all groups that devices of this machine know. Role: guest.'
      operationId: DiskGroupService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListDiskGroupsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListDiskGroupsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/RemoveDisk:
    post:
      description: 'Remove the disk `group`/`disk`. Role: administrator.'
      operationId: DiskGroupService_RemoveDisk
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Rename:
    post:
      description: 'Rename the disk group `name` to `new_name`. Role: administrator.'
      operationId: DiskGroupService_Rename
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RenameDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RenameDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/ReplaceDisk:
    post:
      description: 'ReplaceDisk puts another device in the place of a disk and begins to copy what was there. Role: administrator.'
      operationId: DiskGroupService_ReplaceDisk
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReplaceDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReplaceDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Set:
    post:
      description: 'Change the disk group `name`. Role: administrator.'
      operationId: DiskGroupService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/SetDisk:
    post:
      description: 'Change the disk `group`/`disk`. Role: administrator.'
      operationId: DiskGroupService_SetDisk
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/SetMaster:
    post:
      description: 'History of a group that is imported here, or whose configurations this machine has saved. SetMaster has another node of the cluster serve a shared group. I/O waits for a moment. Role: administrator.'
      operationId: DiskGroupService_SetMaster
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetMasterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetMasterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/Show:
    post:
      description: 'View the disk group `name`. Role: guest.'
      operationId: DiskGroupService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowDiskGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowDiskGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskGroupService/ShowCluster:
    post:
      description: 'ShowCluster tells what the nodes of the cluster share. Role: guest.'
      operationId: DiskGroupService_ShowCluster
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowVolumeClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowVolumeClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskGroupService
  /holdfast.v1.DiskService/Clear:
    post:
      description: 'Clear takes a prepared device that belongs to no group out of use. Role: administrator.'
      operationId: DiskService_Clear
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ClearDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClearDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DiskService/Identify:
    post:
      description: 'Identify gives a copy of a disk an identity of its own, so that both can be used. Role: administrator.'
      operationId: DiskService_Identify
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/IdentifyDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IdentifyDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DiskService/Init:
    post:
      description: 'Init prepares a device: everything on it is lost. Role: administrator.'
      operationId: DiskService_Init
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InitDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/InitDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DiskService/List:
    post:
      description: 'List devices that hold disks of groups, are prepared, or could be. Role: guest.'
      operationId: DiskService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListDisksRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListDisksResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DiskService/Measure:
    post:
      description: 'Measure has this node read the size of a disk again. The master of a shared group asks each node. Role: only daemons.'
      operationId: DiskService_Measure
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MeasureDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MeasureDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DiskService/Resize:
    post:
      description: 'Resize gives a disk group the space by which one of its disks has grown. It can be repeated. Role: administrator.'
      operationId: DiskService_Resize
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResizeDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResizeDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DiskService/Share:
    post:
      description: 'Share disks of this machine with the other nodes of its cluster. Role: administrator.'
      operationId: DiskService_Share
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShareDisksRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShareDisksResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DiskService
  /holdfast.v1.DocumentService/Parse:
    post:
      description: 'Parse documents. Role: guest of any group.'
      operationId: DocumentService_Parse
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ParseDocumentsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ParseDocumentsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DocumentService
  /holdfast.v1.DocumentService/Print:
    post:
      description: 'Print documents. Role: guest of any group.'
      operationId: DocumentService_Print
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PrintDocumentsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PrintDocumentsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - DocumentService
  /holdfast.v1.EventService/Follow:
    post:
      description: 'Follow sends what List would (at once, even if that is nothing), then what happens from then on, until the caller ends it. Role: guest of any group.'
      operationId: EventService_Follow
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/FollowEventsRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/FollowEventsResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - EventService
  /holdfast.v1.EventService/List:
    post:
      description: 'List the events. Role: guest of any group.'
      operationId: EventService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListEventsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListEventsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - EventService
  /holdfast.v1.ExplainService/Event:
    post:
      description: 'Event: what was decided when it happened, from what, and what would have changed it. Role: guest of any group.'
      operationId: ExplainService_Event
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExplainEventRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ExplainEventResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ExplainService
  /holdfast.v1.ExplainService/Group:
    post:
      description: 'Ask about the group `group`. Role: guest of the group.'
      operationId: ExplainService_Group
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExplainGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ExplainGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ExplainService
  /holdfast.v1.ExplainService/Node:
    post:
      description: 'Node: what runs there and why, what it would take, and what its loss would do. Role: guest of any group.'
      operationId: ExplainService_Node
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExplainNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ExplainNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ExplainService
  /holdfast.v1.ExplainService/Resource:
    post:
      description: 'Resource: why it is in its state on each node, and what it waits for. Role: guest of the group.'
      operationId: ExplainService_Resource
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExplainResourceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ExplainResourceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ExplainService
  /holdfast.v1.FenceService/ConfirmDown:
    post:
      description: 'ConfirmDown takes the caller''s word that an evicted node is down: its groups are started elsewhere. Role: administrator.'
      operationId: FenceService_ConfirmDown
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ConfirmDownRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ConfirmDownResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FenceService
  /holdfast.v1.FenceService/History:
    post:
      description: 'History of attempts, newest first. Role: guest.'
      operationId: FenceService_History
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FenceHistoryRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FenceHistoryResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FenceService
  /holdfast.v1.FenceService/List:
    post:
      description: 'List the fence levels of all nodes, and the faults of devices as the asked node sees them. Role: guest.'
      operationId: FenceService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListFenceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListFenceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FenceService
  /holdfast.v1.FenceService/Test:
    post:
      description: 'Test has the asked node look at each device of a node: it is checked, and asked for the node''s status. Nothing is switched. Role: operator.'
      operationId: FenceService_Test
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TestFenceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TestFenceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FenceService
  /holdfast.v1.FileSystemService/Fit:
    post:
      description: 'Fit is the step of Resize that a group''s master asks of the node with the block device. Only nodes may call it. Role: only daemons.'
      operationId: FileSystemService_Fit
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FitFileSystemRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FitFileSystemResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FileSystemService
  /holdfast.v1.FileSystemService/Freeze:
    post:
      description: 'Freeze what a node has on its devices of some volumes, until Thaw or for a limited time. Only nodes may call it. Role: only daemons.'
      operationId: FileSystemService_Freeze
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FreezeFileSystemsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FreezeFileSystemsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FileSystemService
  /holdfast.v1.FileSystemService/Protect:
    post:
      description: 'Protect makes a node''s devices read-only while their site is a Secondary. Only nodes may call it. Role: only daemons.'
      operationId: FileSystemService_Protect
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ProtectDevicesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ProtectDevicesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FileSystemService
  /holdfast.v1.FileSystemService/Resize:
    post:
      description: 'Resize a volume and its file system. The volume is never smaller than the file system. Role: administrator.'
      operationId: FileSystemService_Resize
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResizeFileSystemRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResizeFileSystemResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FileSystemService
  /holdfast.v1.FileSystemService/Thaw:
    post:
      description: 'Thaw file systems. Role: only daemons.'
      operationId: FileSystemService_Thaw
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ThawFileSystemsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ThawFileSystemsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FileSystemService
  /holdfast.v1.FootprintService/Get:
    post:
      description: 'Read how much memory a daemon uses. Role: guest.'
      operationId: FootprintService_Get
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetFootprintRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Footprint'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - FootprintService
  /holdfast.v1.GlobalService/CancelDrill:
    post:
      description: 'CancelDrill asks the running drill of a group at this site to end. It then removes what it has made. Role: operator of the group.'
      operationId: GlobalService_CancelDrill
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelDrillRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CancelDrillResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Drill:
    post:
      description: 'Drill begins to try an isolated copy of a group at this site, on snapshots. ListDrills shows how it ends. Role: operator of the group.'
      operationId: GlobalService_Drill
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DrillSiteRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DrillSiteResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Invite:
    post:
      description: 'Invite makes a token with which one other cluster joins this one. Role: administrator.'
      operationId: GlobalService_Invite
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InviteClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/InviteClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Join:
    post:
      description: 'Join another site. Role: administrator.'
      operationId: GlobalService_Join
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/JoinClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JoinClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/List:
    post:
      description: 'List the sites. Role: guest of any group.'
      operationId: GlobalService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListGlobalRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListGlobalResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/ListDrills:
    post:
      description: 'List the drills. Role: guest of any group.'
      operationId: GlobalService_ListDrills
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListDrillsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListDrillsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/ListPlans:
    post:
      description: 'List the runs of site plans. Role: operator.'
      operationId: GlobalService_ListPlans
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListPlansRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListPlansResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Remove:
    post:
      description: 'Remove ends the trust in another site, at this site only. Role: administrator.'
      operationId: GlobalService_Remove
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveClusterRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveClusterResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/RunPlan:
    post:
      description: 'RunPlan checks all tiers of a plan, and begins to move them. This cluster carries the steps out. Role: administrator.'
      operationId: GlobalService_RunPlan
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RunPlanRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RunPlanResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/SetAddresses:
    post:
      description: 'Set the addresses of the site `name`. Role: administrator.'
      operationId: GlobalService_SetAddresses
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetClusterAddressesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetClusterAddressesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/SetRole:
    post:
      description: 'SetRole limits what the callers of another site may do here. Role: administrator.'
      operationId: GlobalService_SetRole
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetClusterRoleRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetClusterRoleResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/SteerPlan:
    post:
      description: 'SteerPlan is a person''s decision about a run''s present step. Role: administrator.'
      operationId: GlobalService_SteerPlan
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SteerPlanRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SteerPlanResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Switch:
    post:
      description: 'Switch moves a group to another site. Ask the site that has the group''s ticket. Role: operator of the group.'
      operationId: GlobalService_Switch
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SwitchSiteRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SwitchSiteResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Takeover:
    post:
      description: 'Takeover gives this site a group''s ticket without the other sites. It starts nothing. Role: administrator of the group.'
      operationId: GlobalService_Takeover
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TakeoverGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TakeoverGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GlobalService/Yield:
    post:
      description: 'Yield ends a provisional takeover at this site, where the group then stops. Role: administrator of the group.'
      operationId: GlobalService_Yield
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/YieldGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/YieldGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GlobalService
  /holdfast.v1.GroupService/AutoEnable:
    post:
      description: 'AutoEnable takes an administrator''s word that a group does not run on a node of which nobody can tell. Role: administrator of the group.'
      operationId: GroupService_AutoEnable
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AutoEnableGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AutoEnableGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/CancelMigration:
    post:
      description: 'CancelMigration breaks off the group''s migration. One that is just ending may still succeed. Role: operator of the group.'
      operationId: GroupService_CancelMigration
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelMigrationRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CancelMigrationResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Clear:
    post:
      description: 'Clear takes faults off, after their cause was mended. Starts nothing by itself. Role: operator of the group.'
      operationId: GroupService_Clear
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ClearGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClearGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Dependencies:
    post:
      description: 'Dependencies lists which group depends on which, and whether that is kept now. Role: guest of any group.'
      operationId: GroupService_Dependencies
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GroupDependenciesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GroupDependenciesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Disable:
    post:
      description: 'Disable the group `group`. Role: operator of the group.'
      operationId: GroupService_Disable
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DisableGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DisableGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Drill:
    post:
      description: 'Drill finds out whether a group would come online on a node: it asks the planner, and runs the checks that the agents of its resources know there. It starts nothing, and is answered when all checks have ended. Role: operator of the group.'
      operationId: GroupService_Drill
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DrillGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DrillGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Enable:
    post:
      description: 'Disable forbids a group to run on a node, or anywhere; Enable allows it again. What runs there stays. Role: operator of the group.'
      operationId: GroupService_Enable
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EnableGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EnableGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Flush:
    post:
      description: 'Flush makes agents forget what they were waiting to do. Kills nothing. Role: operator of the group.'
      operationId: GroupService_Flush
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FlushGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FlushGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Forecast:
    post:
      description: 'Forecast ranks the nodes for a group as its policy sees them now. Role: guest of the group.'
      operationId: GroupService_Forecast
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ForecastGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ForecastGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Freeze:
    post:
      description: 'Freeze: no automatic action and no operation; monitoring goes on. Role: operator of the group.'
      operationId: GroupService_Freeze
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FreezeGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FreezeGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/List:
    post:
      description: 'List the groups. Role: guest of any group.'
      operationId: GroupService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListGroupsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListGroupsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Migrate:
    post:
      description: 'Migrate moves a group to another node while it runs. Role: operator of the group.'
      operationId: GroupService_Migrate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MigrateGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MigrateGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Offline:
    post:
      description: 'Take the group `group` offline. Role: operator of the group.'
      operationId: GroupService_Offline
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/OfflineGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/OfflineGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Online:
    post:
      description: 'Online, Offline, Switch and Migrate start an operation and answer at once; OperationService.Watch follows it. Role: operator of the group.'
      operationId: GroupService_Online
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/OnlineGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/OnlineGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/SetMaintenance:
    post:
      description: 'SetMaintenance has faults on a node ignored while somebody works there, until it ends. Role: operator of the group.'
      operationId: GroupService_SetMaintenance
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetGroupMaintenanceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetGroupMaintenanceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/SetSwitching:
    post:
      description: 'SetSwitching switches on or off that a group starts and moves by itself. Role: operator of the group.'
      operationId: GroupService_SetSwitching
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetGroupSwitchingRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetGroupSwitchingResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Show:
    post:
      description: 'View the group `group`. Role: guest of the group.'
      operationId: GroupService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Switch:
    post:
      description: 'Switch the group `group`. Role: operator of the group.'
      operationId: GroupService_Switch
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SwitchGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SwitchGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.GroupService/Unfreeze:
    post:
      description: 'Unfreeze the group `group`. Role: operator of the group.'
      operationId: GroupService_Unfreeze
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnfreezeGroupRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnfreezeGroupResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - GroupService
  /holdfast.v1.HistoryService/Query:
    post:
      description: 'Read the history of metrics. Role: guest.'
      operationId: HistoryService_Query
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/QueryHistoryRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/QueryHistoryResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - HistoryService
  /holdfast.v1.LinkService/List:
    post:
      description: 'List the links. Role: guest of any group.'
      operationId: LinkService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListLinksRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListLinksResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - LinkService
  /holdfast.v1.LoadService/Advise:
    post:
      description: 'Advise returns the record of a replica, or the sum of those of some volumes. Role: guest.'
      operationId: LoadService_Advise
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AdviseRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AdviseResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - LoadService
  /holdfast.v1.LoadService/Collect:
    post:
      description: 'Collect begins or ends a record of volumes that need not be replicated. Role: administrator.'
      operationId: LoadService_Collect
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CollectLoadRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CollectLoadResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - LoadService
  /holdfast.v1.LockspaceService/Change:
    post:
      description: 'Change is for the daemons of the same machine. It is answered when the cluster has committed it. Role: administrator.'
      operationId: LockspaceService_Change
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ChangeLockspaceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChangeLockspaceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - LockspaceService
  /holdfast.v1.LockspaceService/Watch:
    post:
      description: 'Watch tells the lockspaces, and each change of them. Role: guest.'
      operationId: LockspaceService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchLockspacesRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/WatchLockspacesResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - LockspaceService
  /holdfast.v1.MachineService/CheckMountPoint:
    post:
      description: 'CheckMountPoint says whether a cluster file system could be mounted at a directory. Role: administrator.'
      operationId: MachineService_CheckMountPoint
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CheckMountPointRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CheckMountPointResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/DaemonLog:
    post:
      description: 'DaemonLog is the end of the log of Holdfast''s daemons. Role: administrator.'
      operationId: MachineService_DaemonLog
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DaemonLogRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DaemonLogResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/GetCommand:
    post:
      description: 'GetCommand waits up to a second for its end. The node forgets a command ten minutes after that. Role: administrator.'
      operationId: MachineService_GetCommand
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetCommandRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GetCommandResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/InterruptCommand:
    post:
      description: 'InterruptCommand does what Ctrl-C does. Role: administrator.'
      operationId: MachineService_InterruptCommand
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InterruptCommandRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/InterruptCommandResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/OpenGuest:
    post:
      description: 'OpenGuest connects to the screen or the serial port of a VirtualMachine. It takes the serial port from whoever has opened it before. A connection that nobody reads ends after half a minute. Role: administrator of the group.'
      operationId: MachineService_OpenGuest
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/OpenGuestRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/OpenGuestResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/PreviewCommand:
    post:
      description: 'PreviewCommand runs a command with --dry-run. Role: administrator.'
      operationId: MachineService_PreviewCommand
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PreviewCommandRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PreviewCommandResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/ReadGuest:
    post:
      description: 'ReadGuest waits up to five seconds for output. Role: administrator of the group.'
      operationId: MachineService_ReadGuest
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReadGuestRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReadGuestResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/ResourceLog:
    post:
      description: 'ResourceLog is the end of what a resource and its agent have printed. Role: operator of the group.'
      operationId: MachineService_ResourceLog
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResourceLogRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResourceLogResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/StartCommand:
    post:
      description: 'StartCommand runs one of the commands for disks, volumes and replicas. It goes on without its caller. Role: administrator.'
      operationId: MachineService_StartCommand
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StartCommandRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StartCommandResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/Usage:
    post:
      description: 'Usage measures processors and memory for a quarter of a second. Role: guest.'
      operationId: MachineService_Usage
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UsageRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UsageResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MachineService/WriteGuest:
    post:
      description: 'Send input to a guest of the group `group`. Role: administrator of the group.'
      operationId: MachineService_WriteGuest
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WriteGuestRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteGuestResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MachineService
  /holdfast.v1.MapService/Show:
    post:
      description: 'Read the map. Role: guest.'
      operationId: MapService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowMapRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowMapResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MapService
  /holdfast.v1.MessageService/Receive:
    post:
      description: 'Receive on a Secondary. "ENOENT: " says that none has come. Role: administrator.'
      operationId: MessageService_Receive
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReceiveMessageRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReceiveMessageResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MessageService
  /holdfast.v1.MessageService/Register:
    post:
      description: 'Register an application at this member, until its data path ends. At most 32, with names of up to 32 bytes. Role: administrator.'
      operationId: MessageService_Register
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RegisterApplicationRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RegisterApplicationResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MessageService
  /holdfast.v1.MessageService/Send:
    post:
      description: 'Send on the Primary. It returns as a flush does. Role: administrator.'
      operationId: MessageService_Send
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SendMessageRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SendMessageResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MessageService
  /holdfast.v1.MessageService/Status:
    post:
      description: 'List the messages of the replica `group`/`replica`. Role: guest.'
      operationId: MessageService_Status
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MessageStatusRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MessageStatusResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MessageService
  /holdfast.v1.MessageService/Unfreeze:
    post:
      description: 'Unfreeze the replica `group`/`replica`. Role: administrator.'
      operationId: MessageService_Unfreeze
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnfreezeReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnfreezeReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MessageService
  /holdfast.v1.MessageService/Unregister:
    post:
      description: 'Unregister `application` at the replica `group`/`replica`. Role: administrator.'
      operationId: MessageService_Unregister
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnregisterApplicationRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnregisterApplicationResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MessageService
  /holdfast.v1.MonitorService/Answer:
    post:
      description: 'Answer says that a view has been carried out. A daemon that has promised to answer and does not in time takes its node out of the cluster: what runs there moves to nodes whose volumes work. Role: administrator.'
      operationId: MonitorService_Answer
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AnswerViewRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AnswerViewResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MonitorService
  /holdfast.v1.MonitorService/Audit:
    post:
      description: 'Audit puts a command that the volume manager has answered into the cluster''s events. Role: administrator.'
      operationId: MonitorService_Audit
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AuditRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AuditResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MonitorService
  /holdfast.v1.MonitorService/Records:
    post:
      description: 'Records of shared disk groups, as this node knows them: a write that was made from an old one is refused. Role: administrator.'
      operationId: MonitorService_Records
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListRecordsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListRecordsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MonitorService
  /holdfast.v1.MonitorService/Watch:
    post:
      description: 'Watch tells the view, and each one after it. Role: administrator.'
      operationId: MonitorService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchViewsRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/ClusterView'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MonitorService
  /holdfast.v1.MonitorService/WriteRecord:
    post:
      description: 'WriteRecord is answered when the cluster has committed it. Role: administrator.'
      operationId: MonitorService_WriteRecord
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WriteRecordRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteRecordResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MonitorService
  /holdfast.v1.MoveService/Evacuate:
    post:
      description: 'Evacuate copies data from some disks of a group to others. Role: administrator.'
      operationId: MoveService_Evacuate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EvacuateRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EvacuateResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MoveService
  /holdfast.v1.MoveService/RecoverTransfer:
    post:
      description: 'RecoverTransfer completes or cancels a transfer that was interrupted. Role: administrator.'
      operationId: MoveService_RecoverTransfer
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RecoverTransferRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RecoverTransferResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MoveService
  /holdfast.v1.MoveService/Relayout:
    post:
      description: 'Relayout gives a volume another layout while it is in use. Its task is "relayout:GROUP/VOLUME". Role: administrator.'
      operationId: MoveService_Relayout
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RelayoutRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayoutResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MoveService
  /holdfast.v1.MoveService/ReportDisk:
    post:
      description: 'ReportDisk marks a disk as failing. Nodes call it for their own disks. Role: administrator.'
      operationId: MoveService_ReportDisk
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReportDiskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReportDiskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MoveService
  /holdfast.v1.MoveService/Transfer:
    post:
      description: 'Transfer gives whole disks, with their volumes, to another disk group. It copies no data. Role: administrator.'
      operationId: MoveService_Transfer
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TransferRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TransferResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - MoveService
  /holdfast.v1.NodeAttributeService/List:
    post:
      description: 'List answers from what the asked node has applied. That includes every Set that it has answered. Role: guest.'
      operationId: NodeAttributeService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListNodeAttributesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListNodeAttributesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeAttributeService
  /holdfast.v1.NodeAttributeService/Set:
    post:
      description: 'Set a node attribute. Role: administrator.'
      operationId: NodeAttributeService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetNodeAttributeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetNodeAttributeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeAttributeService
  /holdfast.v1.NodeService/Add:
    post:
      description: 'Add configures a node that has not joined yet. Role: administrator.'
      operationId: NodeService_Add
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AddNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AddNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Evacuate:
    post:
      description: 'Evacuate moves the groups of a node away; the node stays. Role: operator.'
      operationId: NodeService_Evacuate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EvacuateNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EvacuateNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Freeze:
    post:
      description: 'Freeze: no group comes to the node; what runs there stays. Role: operator.'
      operationId: NodeService_Freeze
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FreezeNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FreezeNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Invite:
    post:
      description: 'Invite makes a token with which one machine can join as this node, once. Role: administrator.'
      operationId: NodeService_Invite
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InviteNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/InviteNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/List:
    post:
      description: 'List the nodes. Role: guest of any group.'
      operationId: NodeService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListNodesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListNodesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/ListInvitations:
    post:
      description: 'List the invitations. Role: administrator.'
      operationId: NodeService_ListInvitations
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListInvitationsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListInvitationsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Remove:
    post:
      description: 'Remove takes a node that is not in the cluster out of the configuration for ever. Role: administrator.'
      operationId: NodeService_Remove
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/SetLoad:
    post:
      description: 'SetLoad says what is measured on a node; it takes the place of what groups declare. Role: operator.'
      operationId: NodeService_SetLoad
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetNodeLoadRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetNodeLoadResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Show:
    post:
      description: 'View the node `node`. Role: guest of any group.'
      operationId: NodeService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Silence:
    post:
      description: 'Silence announces that the node will not be heard for a while: nobody evicts it meanwhile. Role: operator.'
      operationId: NodeService_Silence
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SilenceNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SilenceNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Stop:
    post:
      description: 'Stop takes all groups of the node offline, moving them away first if asked to, and lets it leave the cluster. Role: administrator.'
      operationId: NodeService_Stop
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StopNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StopNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Unfreeze:
    post:
      description: 'Unfreeze the node `node`. Role: operator.'
      operationId: NodeService_Unfreeze
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnfreezeNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnfreezeNodeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NodeService/Withdraw:
    post:
      description: 'Withdraw invitation `id`. Role: administrator.'
      operationId: NodeService_Withdraw
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WithdrawInvitationRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WithdrawInvitationResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NodeService
  /holdfast.v1.NotifierService/List:
    post:
      description: 'List the notifiers. Role: guest.'
      operationId: NotifierService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListNotifiersRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListNotifiersResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NotifierService
  /holdfast.v1.NotifierService/Test:
    post:
      description: 'Test sends an event of code notifier.test through a notifier, from the leader, and says what came of it. Role: operator.'
      operationId: NotifierService_Test
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TestNotifierRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TestNotifierResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - NotifierService
  /holdfast.v1.OperationService/Cancel:
    post:
      description: 'Cancel a switch, a migration or an evacuation. It then ends as failed, unless it is too far. Role: operator of the group.'
      operationId: OperationService_Cancel
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelOperationRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CancelOperationResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - OperationService
  /holdfast.v1.OperationService/Get:
    post:
      description: 'View operation `id`. Role: guest of any group.'
      operationId: OperationService_Get
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetOperationRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GetOperationResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - OperationService
  /holdfast.v1.OperationService/List:
    post:
      description: 'List the operations. Role: guest of any group.'
      operationId: OperationService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListOperationsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListOperationsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - OperationService
  /holdfast.v1.OperationService/Rehearse:
    post:
      description: 'Rehearse says which of some operations the cluster would refuse, one after the other. It changes nothing. Role: guest.'
      operationId: OperationService_Rehearse
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RehearseOperationsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RehearseOperationsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - OperationService
  /holdfast.v1.OperationService/Watch:
    post:
      description: 'Watch sends the operation whenever it or its progress changes; the last message has it done or failed. Role: guest of any group.'
      operationId: OperationService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchOperationRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/WatchOperationResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - OperationService
  /holdfast.v1.PathService/List:
    post:
      description: 'List the paths to disks. Role: guest.'
      operationId: PathService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListPathsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListPathsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - PathService
  /holdfast.v1.PathService/SetPath:
    post:
      description: 'SetPath disables a path until the machine restarts, or enables it. Role: administrator.'
      operationId: PathService_SetPath
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetPathRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetPathResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - PathService
  /holdfast.v1.PathService/SetPolicy:
    post:
      description: 'Set the path policy of the disk `disk`. Role: administrator.'
      operationId: PathService_SetPolicy
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetPathPolicyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetPathPolicyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - PathService
  /holdfast.v1.QuorumService/Change:
    post:
      description: 'Change prepares the points to be added, has all nodes try them, and has the result wanted; the cluster then takes it into use by itself, and Watch follows that. Repeating it does no harm. Role: administrator.'
      operationId: QuorumService_Change
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ChangeQuorumRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChangeQuorumResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.QuorumService/ListZones:
    post:
      description: 'ListZones says what each zone holds, and what would survive its loss. Role: guest of any group.'
      operationId: QuorumService_ListZones
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListZonesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListZonesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.QuorumService/SetPaths:
    post:
      description: 'SetPaths says where nodes find a lock disk that is in use. The disk stays the same, and so does what is on it. Role: administrator.'
      operationId: QuorumService_SetPaths
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetPointPathsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetPointPathsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.QuorumService/SetZone:
    post:
      description: 'SetZone puts nodes and coordination points into a zone. It moves neither groups nor data. Role: administrator.'
      operationId: QuorumService_SetZone
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetZoneRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetZoneResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.QuorumService/Show:
    post:
      description: 'Show lists the points as the asked node sees them, and says in words which failures the cluster survives now. Role: guest of any group.'
      operationId: QuorumService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowQuorumRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowQuorumResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.QuorumService/TryPoint:
    post:
      description: 'TryPoint has the asked node open a point and look at it. Nodes ask it of each other before a change. Role: administrator.'
      operationId: QuorumService_TryPoint
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TryPointRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TryPointResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.QuorumService/Watch:
    post:
      description: 'Watch sends how far a change is whenever that changes; the last message has done set. Role: guest of any group.'
      operationId: QuorumService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchQuorumRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/WatchQuorumResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - QuorumService
  /holdfast.v1.RecipeService/AddToPool:
    post:
      description: 'AddToPool checks all disks, and then overwrites them. It can be repeated. Role: administrator.'
      operationId: RecipeService_AddToPool
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AddToPoolRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AddToPoolResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/CancelRun:
    post:
      description: 'CancelRun stops a run, and undoes nothing. Role: operator of any group.'
      operationId: RecipeService_CancelRun
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelServiceRunRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServiceRunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/Create:
    post:
      description: 'Create makes what a service still lacks. It can be repeated. Role: administrator.'
      operationId: RecipeService_Create
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateServiceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServiceRunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/Delete:
    post:
      description: 'Delete the service `name`. Role: administrator.'
      operationId: RecipeService_Delete
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteServiceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServiceRunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/GetRun:
    post:
      description: 'View run `id` of a recipe. Role: guest of any group.'
      operationId: RecipeService_GetRun
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetServiceRunRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServiceRunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/List:
    post:
      description: 'List the recipes of the asked node. Role: guest of any group.'
      operationId: RecipeService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListRecipesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListRecipesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/ListPool:
    post:
      description: 'ListPool asks each node for its part of the pool. Role: guest of any group.'
      operationId: RecipeService_ListPool
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListPoolRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListPoolResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/ListRuns:
    post:
      description: 'ListRuns lists the latest runs of the asked node, oldest first. Role: guest of any group.'
      operationId: RecipeService_ListRuns
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListServiceRunsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListServiceRunsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/ListServices:
    post:
      description: 'List the services. Role: guest of any group.'
      operationId: RecipeService_ListServices
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListServicesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListServicesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/RemoveFromPool:
    post:
      description: 'RemoveFromPool refuses a disk on which a service has space. Role: administrator.'
      operationId: RecipeService_RemoveFromPool
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveFromPoolRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveFromPoolResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/ShowService:
    post:
      description: 'Show the service `name`. Role: guest of any group.'
      operationId: RecipeService_ShowService
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowServiceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowServiceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/TakeFromPool:
    post:
      description: 'TakeFromPool prepares and shares slices for a service''s disk group. It can be repeated. Role: administrator.'
      operationId: RecipeService_TakeFromPool
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TakeFromPoolRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TakeFromPoolResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeService/Test:
    post:
      description: 'Test switches a service to another node and back. Role: operator of the group.'
      operationId: RecipeService_Test
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TestServiceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServiceRunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeService
  /holdfast.v1.RecipeWorkService/Equip:
    post:
      description: 'Equip checks and prepares the nodes for a change of a service. Only operations may call it. Role: administrator.'
      operationId: RecipeWorkService_Equip
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EquipRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EquipResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeWorkService
  /holdfast.v1.RecipeWorkService/Survey:
    post:
      description: 'Survey changes nothing. Role: administrator.'
      operationId: RecipeWorkService_Survey
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SurveyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SurveyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeWorkService
  /holdfast.v1.RecipeWorkService/SurveyNode:
    post:
      description: 'SurveyNode passes a survey on to a node. Only operations may call it. Role: administrator.'
      operationId: RecipeWorkService_SurveyNode
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SurveyNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SurveyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeWorkService
  /holdfast.v1.RecipeWorkService/Work:
    post:
      description: 'Work does one step. Each looks at the machine first, and can be repeated. Role: administrator.'
      operationId: RecipeWorkService_Work
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WorkRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/WorkResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeWorkService
  /holdfast.v1.RecipeWorkService/WorkOnNode:
    post:
      description: 'WorkOnNode passes a step on to a node. Only operations may call it. Role: administrator.'
      operationId: RecipeWorkService_WorkOnNode
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WorkOnNodeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WorkResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RecipeWorkService
  /holdfast.v1.RehearsalService/Rehearse:
    post:
      description: 'Rehearse takes a command through its checks, and ends before its first change. A refusal is the command''s own. Role: administrator.'
      operationId: RehearsalService_Rehearse
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RehearseCommandRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RehearseCommandResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RehearsalService
  /holdfast.v1.ReplicaService/Accept:
    post:
      description: 'Accept ends the warnings about volumes that a forced takeover has left torn or incomplete, at the Primary. Role: administrator.'
      operationId: ReplicaService_Accept
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AcceptReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/AddSecondary:
    post:
      description: 'Add a Secondary to the replica `group`/`replica`. Role: administrator.'
      operationId: ReplicaService_AddSecondary
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AddSecondaryRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AddSecondaryResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/AddVolumes:
    post:
      description: 'Add `volumes` to the replica `group`/`replica`. Role: administrator.'
      operationId: ReplicaService_AddVolumes
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AddReplicaVolumesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AddReplicaVolumesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Create:
    post:
      description: 'Create makes the log, and at each site the volumes and a log. Copying begins. Role: administrator.'
      operationId: ReplicaService_Create
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreateReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/CreateCheckpoint:
    post:
      description: 'CreateCheckpoint names the present position, before a backup begins. Role: administrator.'
      operationId: ReplicaService_CreateCheckpoint
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateCheckpointRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreateCheckpointResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Delete:
    post:
      description: 'Delete ends replication and deletes the logs. All sites keep their volumes. Role: administrator.'
      operationId: ReplicaService_Delete
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeleteReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/DeleteCheckpoint:
    post:
      description: 'Delete the checkpoint `checkpoint` of the replica `group`/`replica`. Role: administrator.'
      operationId: ReplicaService_DeleteCheckpoint
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteCheckpointRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeleteCheckpointResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/List:
    post:
      description: 'List the replicas. Role: guest.'
      operationId: ReplicaService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListReplicasRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListReplicasResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Migrate:
    post:
      description: 'Migrate hands the Primary''s role to a Secondary, and loses nothing. Any member takes it. Role: administrator.'
      operationId: ReplicaService_Migrate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MigrateReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MigrateReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Pause:
    post:
      description: 'Pause a link, at either of its ends. Role: administrator.'
      operationId: ReplicaService_Pause
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PauseReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PauseReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Pledge:
    post:
      description: 'Pledge is for clusterd. It keeps a replica in step with the ticket of its global group. Role: only daemons.'
      operationId: ReplicaService_Pledge
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PledgeReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PledgeReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/RemoveSecondary:
    post:
      description: 'RemoveSecondary leaves the site its volumes. Role: administrator.'
      operationId: ReplicaService_RemoveSecondary
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveSecondaryRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveSecondaryResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/RemoveVolumes:
    post:
      description: 'Remove `volumes` from the replica `group`/`replica`. Role: administrator.'
      operationId: ReplicaService_RemoveVolumes
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveReplicaVolumesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveReplicaVolumesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Repair:
    post:
      description: 'Repair gives this member''s log and volumes new space where their disks have failed, at any member. The other sites fill it. Role: administrator.'
      operationId: ReplicaService_Repair
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RepairReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RepairReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Resize:
    post:
      description: 'Resize grows a volume or the log at all sites. VolumeService.Resize does the same. Role: administrator.'
      operationId: ReplicaService_Resize
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResizeReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResizeReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Resume:
    post:
      description: 'Resume a link that is paused, stopped or stale, at either of its ends. Role: administrator.'
      operationId: ReplicaService_Resume
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResumeReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResumeReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Resync:
    post:
      description: 'Resync lets this Secondary''s resynchronisation go on without the snapshots that keep its last usable state. Role: administrator.'
      operationId: ReplicaService_Resync
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResyncReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResyncReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Set:
    post:
      description: 'Set changes the settings of links. Role: administrator.'
      operationId: ReplicaService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Show:
    post:
      description: 'View the replica `group`/`replica`. Role: guest.'
      operationId: ReplicaService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Snapshot:
    post:
      description: 'Snapshot takes snapshots of all volumes at one position, at any member. Role: administrator.'
      operationId: ReplicaService_Snapshot
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SnapshotReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SnapshotReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Stop:
    post:
      description: 'Stop a link and its protections. The change map keeps what the Secondary lacks. Role: administrator.'
      operationId: ReplicaService_Stop
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StopReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StopReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Takeover:
    post:
      description: 'Takeover makes this Secondary the Primary, without the old one. Role: administrator.'
      operationId: ReplicaService_Takeover
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TakeoverReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TakeoverReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ReplicaService/Verify:
    post:
      description: 'Verify begins to compare a Secondary with the Primary at one position. ReplicaMember.verification follows it. Role: administrator.'
      operationId: ReplicaService_Verify
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/VerifyReplicaRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/VerifyReplicaResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ReplicaService
  /holdfast.v1.ResourceService/Action:
    post:
      description: 'Action runs an action of a resource on a node; the operation ends with what it said. Role: operator of the group.'
      operationId: ResourceService_Action
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResourceActionRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResourceActionResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/Clear:
    post:
      description: 'Clear the fault of the resource `resource`. Role: operator of the group.'
      operationId: ResourceService_Clear
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ClearResourceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClearResourceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/ClearAdminWait:
    post:
      description: 'ClearAdminWait ends the wait of a resource, or of all of a group, for an administrator. Role: operator of the group.'
      operationId: ResourceService_ClearAdminWait
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ClearAdminWaitRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClearAdminWaitResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/List:
    post:
      description: 'List the resources. Role: guest of any group.'
      operationId: ResourceService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListResourcesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListResourcesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/Offline:
    post:
      description: 'Take the resource `resource` offline. Role: operator of the group.'
      operationId: ResourceService_Offline
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/OfflineResourceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/OfflineResourceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/Online:
    post:
      description: 'Bring the resource `resource` online. Role: operator of the group.'
      operationId: ResourceService_Online
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/OnlineResourceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/OnlineResourceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/Probe:
    post:
      description: 'Probe asks for a monitor now. Role: operator of the group.'
      operationId: ResourceService_Probe
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ProbeResourceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ProbeResourceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.ResourceService/Show:
    post:
      description: 'View the resource `resource`. Role: guest of the group.'
      operationId: ResourceService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowResourceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowResourceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - ResourceService
  /holdfast.v1.RunService/Cancel:
    post:
      description: 'Cancel asks a run to end. What it has done stays. Role: operator of any group.'
      operationId: RunService_Cancel
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelRunRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RunService
  /holdfast.v1.RunService/Get:
    post:
      description: 'Get returns a run of any kind. Role: guest of any group.'
      operationId: RunService_Get
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetRunRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RunService
  /holdfast.v1.RunService/List:
    post:
      description: 'List returns the runs of the cluster, and those of the asked machine. Role: guest of any group.'
      operationId: RunService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListRunsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListRunsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RunService
  /holdfast.v1.RunService/Plan:
    post:
      description: 'Plan checks a request, and returns its steps and risks. It changes nothing. Role: operator of any group.'
      operationId: RunService_Plan
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PlanRunRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RunService
  /holdfast.v1.RunService/Start:
    post:
      description: 'Start plans again, records the run, and returns. The run goes on without its caller. Role: operator of any group.'
      operationId: RunService_Start
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StartRunRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RunResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - RunService
  /holdfast.v1.SignInService/SetPassword:
    post:
      description: 'SetPassword also ends the user''s sessions. Role: administrator.'
      operationId: SignInService_SetPassword
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetPasswordRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetPasswordResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SignInService
  /holdfast.v1.SignInService/Ticket:
    post:
      description: 'Ticket signs the caller in once, at the asked node. Role: guest of any group.'
      operationId: SignInService_Ticket
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TicketRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TicketResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SignInService
  /holdfast.v1.SignalService/Clear:
    post:
      description: 'Clear takes a signal out. Role: operator.'
      operationId: SignalService_Clear
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ClearSignalRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClearSignalResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SignalService
  /holdfast.v1.SignalService/List:
    post:
      description: 'List the signals. Role: guest of any group.'
      operationId: SignalService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListSignalsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListSignalsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SignalService
  /holdfast.v1.SignalService/Set:
    post:
      description: 'Set the signal `name`. Role: operator.'
      operationId: SignalService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetSignalRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetSignalResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SignalService
  /holdfast.v1.SimulateService/Simulate:
    post:
      description: 'Simulate changes. Role: guest of any group.'
      operationId: SimulateService_Simulate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SimulateRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SimulateResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SimulateService
  /holdfast.v1.SiteService/Invite:
    post:
      description: 'Invite returns a token with which one other site can pair. Role: administrator.'
      operationId: SiteService_Invite
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InviteSiteRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/InviteSiteResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SiteService
  /holdfast.v1.SiteService/List:
    post:
      description: 'List the paired sites. Role: guest.'
      operationId: SiteService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListSitesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListSitesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SiteService
  /holdfast.v1.SiteService/Pair:
    post:
      description: 'Pair with the site that has made a token. Role: administrator.'
      operationId: SiteService_Pair
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PairSiteRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PairSiteResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SiteService
  /holdfast.v1.SiteService/RotateKey:
    post:
      description: 'RotateKey replaces the key of this site, and tells all others. Role: administrator.'
      operationId: SiteService_RotateKey
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RotateSiteKeyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RotateSiteKeyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SiteService
  /holdfast.v1.SiteService/Set:
    post:
      description: 'Set the addresses of this site, or those at which it looks for another. Role: administrator.'
      operationId: SiteService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetSiteRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetSiteResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SiteService
  /holdfast.v1.SiteService/Unpair:
    post:
      description: 'Unpair ends the trust between two sites that share no replica. Role: administrator.'
      operationId: SiteService_Unpair
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnpairSiteRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnpairSiteResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SiteService
  /holdfast.v1.SnapshotService/Create:
    post:
      description: 'Create snapshots of several volumes at one moment. Role: administrator.'
      operationId: SnapshotService_Create
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreateSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/CreateCache:
    post:
      description: 'CreateCache makes a volume for saved blocks. VolumeService resizes, mirrors and deletes it. Role: administrator.'
      operationId: SnapshotService_CreateCache
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateCacheRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreateCacheResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/Delete:
    post:
      description: 'Delete the snapshot `group`/`snapshots`. Role: administrator.'
      operationId: SnapshotService_Delete
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeleteSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/DeleteSchedule:
    post:
      description: 'DeleteSchedule leaves the schedule''s snapshots. Role: administrator.'
      operationId: SnapshotService_DeleteSchedule
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteScheduleRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeleteScheduleResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/Diff:
    post:
      description: 'Diff returns ranges outside of which two states of a volume are equal. Role: guest.'
      operationId: SnapshotService_Diff
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DiffSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DiffSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/Dissociate:
    post:
      description: 'Dissociate makes ordinary volumes of broken-off mirrors, and of full-sized snapshots that are complete. Role: administrator.'
      operationId: SnapshotService_Dissociate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DissociateSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DissociateSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/List:
    post:
      description: 'List snapshots, caches and schedules. Role: guest.'
      operationId: SnapshotService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/Reattach:
    post:
      description: 'Reattach makes mirrors that were broken off copies of their sources again. Role: administrator.'
      operationId: SnapshotService_Reattach
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReattachSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReattachSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/Refresh:
    post:
      description: 'Refresh gives snapshots the present content of their sources. Role: administrator.'
      operationId: SnapshotService_Refresh
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RefreshSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RefreshSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/Restore:
    post:
      description: 'Restore gives sources the content of their snapshots at once, and copies in the background. Role: administrator.'
      operationId: SnapshotService_Restore
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RestoreSnapshotsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RestoreSnapshotsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/SetCache:
    post:
      description: 'Change the cache `group`/`name`. Role: administrator.'
      operationId: SnapshotService_SetCache
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetCacheRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetCacheResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SnapshotService/SetSchedule:
    post:
      description: 'SetSchedule creates or replaces a schedule. Role: administrator.'
      operationId: SnapshotService_SetSchedule
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetScheduleRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetScheduleResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SnapshotService
  /holdfast.v1.SpaceService/Reclaim:
    post:
      description: 'Reclaim discards all that no volume of a group uses. It can be repeated. Role: administrator.'
      operationId: SpaceService_Reclaim
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReclaimSpaceRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReclaimSpaceResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - SpaceService
  /holdfast.v1.StatusService/Watch:
    post:
      description: 'Watch sends the status, and then each change of it. It sends at least every two seconds. Role: guest of any group.'
      operationId: StatusService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchStatusRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/WatchStatusResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - StatusService
  /holdfast.v1.TaskService/List:
    post:
      description: 'List the tasks. Role: guest.'
      operationId: TaskService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListTasksRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListTasksResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TaskService
  /holdfast.v1.TaskService/Set:
    post:
      description: 'Change task `id`. Role: administrator.'
      operationId: TaskService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetTaskRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetTaskResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TaskService
  /holdfast.v1.TaskService/Watch:
    post:
      description: 'Watch sends all tasks whenever one has moved, until none is left. Role: guest.'
      operationId: TaskService_Watch
      requestBody:
        content:
          application/connect+json:
            schema:
              $ref: '#/components/schemas/WatchTasksRequest'
        required: true
      responses:
        "200":
          content:
            application/connect+json:
              schema:
                $ref: '#/components/schemas/ListTasksResponse'
          description: A stream. Each message, and the request, is in a frame of Connect.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TaskService
  /holdfast.v1.TierService/SetPolicy:
    post:
      description: 'SetPolicy of a volume or a volume set. It holds at this site only. Role: administrator.'
      operationId: TierService_SetPolicy
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetTierPolicyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetTierPolicyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TierService
  /holdfast.v1.TierService/Show:
    post:
      description: 'Show the heat of a volume or a volume set, and what its policy would move now. Role: guest.'
      operationId: TierService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowTiersRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowTiersResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TierService
  /holdfast.v1.TypeService/List:
    post:
      description: 'List the types. Role: guest of any group.'
      operationId: TypeService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListTypesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListTypesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TypeService
  /holdfast.v1.TypeService/Show:
    post:
      description: 'View the type `type`. Role: guest of any group.'
      operationId: TypeService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowTypeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowTypeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - TypeService
  /holdfast.v1.UserService/Certificate:
    post:
      description: 'Certificate signs a user''s public key. Role: administrator.'
      operationId: UserService_Certificate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UserCertificateRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserCertificateResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - UserService
  /holdfast.v1.UserService/Delete:
    post:
      description: 'Delete the user `name`. Role: administrator.'
      operationId: UserService_Delete
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteUserRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeleteUserResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - UserService
  /holdfast.v1.UserService/List:
    post:
      description: 'List the users. Role: administrator.'
      operationId: UserService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListUsersRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListUsersResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - UserService
  /holdfast.v1.UserService/Set:
    post:
      description: 'Set makes a user or replaces its roles. Role: administrator.'
      operationId: UserService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetUserRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetUserResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - UserService
  /holdfast.v1.UserService/Whoami:
    post:
      description: 'Whoami says who the caller is to the cluster. Role: guest of any group.'
      operationId: UserService_Whoami
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WhoamiRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WhoamiResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - UserService
  /holdfast.v1.VolumeKeyService/BeginCopy:
    post:
      description: 'BeginCopy makes an empty volume like another one, with a new key. It finds one that an earlier call has made. Role: administrator.'
      operationId: VolumeKeyService_BeginCopy
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/BeginEncryptedCopyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BeginEncryptedCopyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeKeyService
  /holdfast.v1.VolumeKeyService/FinishCopy:
    post:
      description: 'FinishCopy gives the copy the place of its volume, if that is detached and has not changed since a snapshot. Role: administrator.'
      operationId: VolumeKeyService_FinishCopy
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/FinishEncryptedCopyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/FinishEncryptedCopyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeKeyService
  /holdfast.v1.VolumeKeyService/List:
    post:
      description: 'List has the nodes try to unlock the encrypted volumes now. Role: operator.'
      operationId: VolumeKeyService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListVolumeKeysRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListVolumeKeysResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeKeyService
  /holdfast.v1.VolumeKeyService/RenewRecovery:
    post:
      description: 'RenewRecovery replaces a volume''s recovery key. Role: administrator.'
      operationId: VolumeKeyService_RenewRecovery
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RenewRecoveryKeyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RenewRecoveryKeyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeKeyService
  /holdfast.v1.VolumeKeyService/Rotate:
    post:
      description: 'Rotate wraps a volume''s key anew. The old wrappings go when the nodes have tried the new ones. Role: administrator.'
      operationId: VolumeKeyService_Rotate
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RotateVolumeKeyRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RotateVolumeKeyResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeKeyService
  /holdfast.v1.VolumeKeyService/Unlock:
    post:
      description: 'Unlock a volume on this node with its recovery key, for as long as the node uses it. Role: administrator.'
      operationId: VolumeKeyService_Unlock
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnlockVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnlockVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeKeyService
  /holdfast.v1.VolumeService/AddMirror:
    post:
      description: 'Add a mirror to the volume `volume`. Role: administrator.'
      operationId: VolumeService_AddMirror
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AddMirrorRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AddMirrorResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Attach:
    post:
      description: 'Attach makes a block device of a volume, Detach ends that. Role: administrator.'
      operationId: VolumeService_Attach
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AttachVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AttachVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/ChangeSet:
    post:
      description: 'Change the volume set `set`. Role: administrator.'
      operationId: VolumeService_ChangeSet
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ChangeVolumeSetRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChangeVolumeSetResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Create:
    post:
      description: 'Create the volume `group`/`name`. Role: administrator.'
      operationId: VolumeService_Create
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreateVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Delete:
    post:
      description: 'Delete the volume `volume`. Role: administrator.'
      operationId: VolumeService_Delete
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeleteVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeleteVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Detach:
    post:
      description: 'Detach the volume `volume`. Role: administrator.'
      operationId: VolumeService_Detach
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DetachVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DetachVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Export:
    post:
      description: 'Export presents a volume to NBD clients of other machines, over TLS, now and wherever its group is imported; Unexport ends that. Role: administrator.'
      operationId: VolumeService_Export
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ExportVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ExportVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Largest:
    post:
      description: 'Largest length that a volume with these rules could have now. Role: guest.'
      operationId: VolumeService_Largest
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LargestVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LargestVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/List:
    post:
      description: 'List the volumes. Role: guest.'
      operationId: VolumeService_List
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListVolumesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListVolumesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/ListDeleted:
    post:
      description: 'ListDeleted has the volumes that Undelete can bring back. Purge ends that, and discards their space. Role: guest.'
      operationId: VolumeService_ListDeleted
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListDeletedVolumesRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListDeletedVolumesResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/ListSets:
    post:
      description: 'Volume sets bundle volumes that are started and stopped at once. Role: guest.'
      operationId: VolumeService_ListSets
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListVolumeSetsRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListVolumeSetsResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Purge:
    post:
      description: 'Purge the volume `volume`. Role: administrator.'
      operationId: VolumeService_Purge
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PurgeVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PurgeVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/RemoveMirror:
    post:
      description: 'Remove mirror `plex` from the volume `volume`. Role: administrator.'
      operationId: VolumeService_RemoveMirror
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RemoveMirrorRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemoveMirrorResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Resize:
    post:
      description: 'Resize: to a length, or the largest. Role: administrator.'
      operationId: VolumeService_Resize
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ResizeVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ResizeVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/RunSet:
    post:
      description: 'Change the state of the volume set `set`. Role: administrator.'
      operationId: VolumeService_RunSet
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RunVolumeSetRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RunVolumeSetResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Scrub:
    post:
      description: 'Scrub reads everything, compares it with its checksums and mends it; TaskService follows it. Role: administrator.'
      operationId: VolumeService_Scrub
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ScrubVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ScrubVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Set:
    post:
      description: 'Change the volume `volume`. Role: administrator.'
      operationId: VolumeService_Set
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/SetPlex:
    post:
      description: 'SetPlex takes a copy out of service or back: what it missed is copied. Role: administrator.'
      operationId: VolumeService_SetPlex
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetPlexRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetPlexResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/SetUser:
    post:
      description: 'SetUser lets a node use a volume of a shared group, or no longer. Attach and Detach ask the group''s master for it. Role: only daemons.'
      operationId: VolumeService_SetUser
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SetVolumeUserRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SetVolumeUserResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Show:
    post:
      description: 'View the volume `volume`. Role: guest.'
      operationId: VolumeService_Show
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ShowVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ShowVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Start:
    post:
      description: 'Start the volume `volume`. Role: administrator.'
      operationId: VolumeService_Start
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StartVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StartVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Stop:
    post:
      description: 'Stop the volume `volume`. Role: administrator.'
      operationId: VolumeService_Stop
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/StopVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StopVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Undelete:
    post:
      description: 'Bring back the deleted volume `volume`. Role: administrator.'
      operationId: VolumeService_Undelete
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UndeleteVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UndeleteVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
  /holdfast.v1.VolumeService/Unexport:
    post:
      description: 'End an export of the volume `volume`. Role: administrator.'
      operationId: VolumeService_Unexport
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnexportVolumeRequest'
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnexportVolumeResponse'
          description: The answer.
        default:
          $ref: '#/components/responses/Error'
      tags:
        - VolumeService
security:
  - certificate: []
servers:
  - url: https://{node}:7946
    variables:
      node:
        default: n1
tags:
  - description: BackupService takes the repository, its key and its credentials from a service's schedule, and never from a request. RunService takes RunBackupRequest and RestoreBackupRequest, at the node that Show names.
    name: BackupService
  - description: ClusterFSService is about file systems that several nodes mount at once. A resource of type CFSMount defines one.
    name: ClusterFSService
  - description: ClusterService is about the cluster as a whole.
    name: ClusterService
  - description: ConfigService changes the configuration as a whole.
    name: ConfigService
  - description: ContentService reads and writes the file systems and guests' data in volumes, on the asked node.
    name: ContentService
  - description: 'DiskGroupService is about disk groups: the unit in which disks are carried from host to host.'
    name: DiskGroupService
  - description: DiskService is about devices, known by what is written on them.
    name: DiskService
  - description: DocumentService translates between a configuration and the YAML of holdfast apply. It reads no state.
    name: DocumentService
  - description: EventService tells what happened.
    name: EventService
  - description: ExplainService tells why things are as they are.
    name: ExplainService
  - description: FenceService is about switching lost nodes off.
    name: FenceService
  - description: FileSystemService resizes and freezes ext2, ext3, ext4, XFS and btrfs. Resize and Fit can be repeated.
    name: FileSystemService
  - description: FootprintService is served by clusterd, vold and iod. Each answers for its own process.
    name: FootprintService
  - description: GlobalService manages sites and global groups. SiteService pairs the disk groups of replicas.
    name: GlobalService
  - description: GroupService is about groups.
    name: GroupService
  - description: HistoryService has the metrics of the asked node for a week.
    name: HistoryService
  - description: LinkService is about the paths between nodes, as the asked node sees them.
    name: LinkService
  - description: LoadService keeps records of how much is written, from which logs and links are sized. Each replica has one.
    name: LoadService
  - description: LockspaceService connects each node's dlmd with the cluster's log.
    name: LockspaceService
  - description: MachineService is answered by the node that the header Holdfast-Node names. Without it, the asked node answers.
    name: MachineService
  - description: MapService joins the state of the cluster with what the answering node's volume manager knows.
    name: MapService
  - description: 'MessageService carries in-band messages: each reaches a Secondary after all earlier writes, and before all later ones. Errors begin with Veritas Volume Replicator''s names, such as "EIBC_NO_APPLICATION: ".'
    name: MessageService
  - description: MonitorService is for daemons of the same machine.
    name: MonitorService
  - description: MoveService records a move and answers. TaskService follows, pauses and throttles the copies.
    name: MoveService
  - name: NodeAttributeService
  - description: NodeService is about the machines.
    name: NodeService
  - description: NotifierService is about who is told of events.
    name: NotifierService
  - description: OperationService follows what administrators have asked for.
    name: OperationService
  - description: PathService is about the paths of this machine. A disk is named by GROUP/DISK, its name, its identity or a path.
    name: PathService
  - description: 'QuorumService is about what breaks ties: the coordination points and preferred fencing.'
    name: QuorumService
  - description: RecipeService makes, tests and deletes services. Create, Test and Delete answer at once with a run, which the asked node carries out and remembers until its clusterd ends. With dry_run they only answer with the plan.
    name: RecipeService
  - name: RecipeWorkService
  - description: RehearsalService is a service of its own, since an older release would ignore a new field, and carry the command out.
    name: RehearsalService
  - description: ReplicaService names a replica by its group here and its name; an empty name stands for the group's only one. A site is named as in SiteService; where one is needed, an empty name stands for the only other member. Changes are for the Primary's site unless their comment says otherwise. Notes are sentences for people.
    name: ReplicaService
  - description: ResourceService is about single resources of groups.
    name: ResourceService
  - description: RunService plans and runs changes of several steps, and shows all long work in one form. On a machine without a cluster, vold answers it.
    name: RunService
  - description: SignInService gives people ways into the console.
    name: SignInService
  - description: SignalService is about named values that scripts set on each node, which packages need (generic resources).
    name: SignalService
  - description: SimulateService runs the planner on a copy of the present state. Nothing changes.
    name: SimulateService
  - description: SiteService pairs disk groups of level 2. A site is a disk group with a name, a key and addresses.
    name: SiteService
  - description: SnapshotService needs disk groups of level 2. Each request names one group, and volumes by their names in it. A request for several snapshots changes all of them or none.
    name: SnapshotService
  - description: SpaceService gives space back to the files and thin devices below disks.
    name: SpaceService
  - description: StatusService follows ClusterService.Status.
    name: StatusService
  - description: 'TaskService is about long work: copies, scrubs.'
    name: TaskService
  - description: TierService has the policies of volumes and volume sets. DiskGroupService.SetDisk sets the tier of a disk.
    name: TierService
  - description: TypeService is about kinds of resources.
    name: TypeService
  - description: UserService is about who may do what.
    name: UserService
  - description: VolumeKeyService is about the ways to unlock volumes. A way is "cluster", for a key that the nodes hold, or the name of a key command. A change also applies to the snapshots that share the volume's key.
    name: VolumeKeyService
  - description: VolumeService is about volumes. Names are GROUP/VOLUME, or VOLUME where one group has it.
    name: VolumeService
