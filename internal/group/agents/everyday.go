package agents

// everydayKinds are the types that know one program or one feature of the kernel.
var everydayKinds = []kind{
	leaderKind, postgresKind(), mysqlServer.kind(), sambaServer.kind(), namedServer.kind(),
	apacheServer.kind(), nginxServer.kind(), haproxyServer.kind(),
	nfsSetting.kind(), nfsRestartSetting.kind(), shareSetting.kind(),
	lvmSetting.kind(), mdSetting.kind(), iscsiTargetSetting.kind(), iscsiSessionSetting.kind(),
	dnsSetting.kind(), routeSetting.kind(), sourceAddressSetting.kind(), firewallMarkSetting.kind(),
	remoteGroupKind(), coordPointSetting.kind(), notifierSetting.kind(),
}
