"""The `kind` of each step in saved plans and in JSON. Users' programs read it, so it stays when a class is renamed."""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.model import backup, plan, security_steps, sentinel_steps, slot_steps

KINDS: Mapping[type[plan.Step], str] = {
    plan.Configure: "Configure",
    plan.SetEpoch: "SetEpoch",
    plan.RaiseEpoch: "RaiseEpoch",
    plan.AddSlots: "AddSlots",
    plan.RestoreSlots: "RestoreSlots",
    plan.Meet: "Meet",
    plan.Replicate: "Replicate",
    plan.ForceFullResync: "ForceFullResync",
    plan.CopyFunctions: "CopyFunctions",
    plan.Failover: "Failover",
    plan.Forget: "Forget",
    slot_steps.NameOwner: "NameOwner",
    slot_steps.CloseSlot: "CloseSlot",
    slot_steps.FinishSlot: "FinishSlot",
    slot_steps.MigrateSlots: "MigrateSlots",
    slot_steps.CancelImport: "CancelImport",
    plan.Reset: "Reset",
    plan.Shutdown: "Shutdown",
    plan.RewriteAof: "RewriteAof",
    backup.SaveSnapshot: "SaveSnapshot",
    plan.RefreshTimeSeries: "RefreshTimeSeries",
    plan.Restart: "Restart",
    security_steps.AdmitPassword: "AdmitPassword",
    security_steps.UsePassword: "UsePassword",
    security_steps.RetirePassword: "RetirePassword",
    security_steps.SwapPassword: "SwapPassword",
    security_steps.RenewLogin: "RenewLogin",
    security_steps.SetUsers: "SetUsers",
    security_steps.LimitUsers: "LimitUsers",
    security_steps.SwitchOffUser: "SwitchOffUser",
    security_steps.CloseSessions: "CloseSessions",
    security_steps.DropPasswords: "DropPasswords",
    security_steps.LoadCertificate: "LoadCertificate",
    security_steps.ChangeTls: "ChangeTls",
    sentinel_steps.Monitor: "Monitor",
    sentinel_steps.EndFailover: "EndFailover",
    sentinel_steps.ForgetLost: "ForgetLost",
    sentinel_steps.TellPassword: "TellPassword",
    sentinel_steps.StopMonitoring: "StopMonitoring",
    plan.Promote: "Promote",
    plan.SetAside: "SetAside",
    plan.Lead: "Lead",
    sentinel_steps.Detach: "Detach",
}
